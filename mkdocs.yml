site_name: kruntimes
site_description: A plugin host that places Runs on warm Runtime Pods
# The build (`tox -e docs`) fails if a link or an entry of the menu leads nowhere.
validation:
  links:
    anchors: warn
    absolute_links: warn
    unrecognized_links: warn
# Draws the mermaid blocks, in the reader's browser.
extra_javascript:
  - https://cdn.jsdelivr.net/npm/mermaid@11.17.2/dist/mermaid.min.js
markdown_extensions:
  - pymdownx.highlight:
      use_pygments: false
  - pymdownx.superfences:
      custom_fences:
        - name: mermaid
          class: mermaid
          format: !!python/name:pymdownx.superfences.fence_div_format
not_in_nav: |
  /examples/
nav:
  - Home: index.md
  - Tutorials:
      - tutorial/first-cluster.md
      - tutorial/first-plan.md
      - tutorial/first-plugin.md
  - How to:
      - how-to/plan-a-cluster.md
      - how-to/why-a-run-waits.md
      - how-to/replace-the-go-scheduler.md
      - how-to/choose-plugins.md
      - how-to/install-in-a-cluster.md
      - how-to/add-plugins-in-a-cluster.md
      - how-to/monitor.md
      - how-to/try-a-plugin-file.md
      - how-to/write-a-filter.md
      - how-to/write-a-scorer.md
      - how-to/take-arguments.md
      - how-to/use-targets.md
      - how-to/order-the-queue.md
      - how-to/port-from-kube-scheduler.md
      - how-to/debug-a-plugin.md
      - how-to/test-a-plugin.md
      - how-to/keep-state.md
      - how-to/log-from-a-plugin.md
      - how-to/what-a-plugin-costs.md
      - how-to/measure.md
      - how-to/size-an-installation.md
      - how-to/package-and-test.md
      - how-to/publish-a-plugin.md
      - how-to/upgrade.md
      - how-to/run-the-tests-on-a-real-api-server.md
  - troubleshooting.md
  - Runbooks:
      - runbooks/nobody-decides.md
      - runbooks/two-decide.md
      - runbooks/runs-wait-too-long.md
      - runbooks/runs-never-fit.md
      - runbooks/heartbeats-stale.md
      - runbooks/plugin-errors.md
      - runbooks/plugin-stuck.md
      - runbooks/writes-in-doubt.md
      - runbooks/conflicts.md
      - runbooks/api-errors.md
      - runbooks/watch-stopped.md
      - runbooks/missing-permissions.md
      - runbooks/restarts.md
  - Reference:
      - The command:
          - reference/cli.md
          - reference/cli/bench.md
          - reference/cli/bench-engine.md
          - reference/cli/completion.md
          - reference/cli/config.md
          - reference/cli/dev.md
          - reference/cli/plan.md
          - reference/cli/plugins.md
          - reference/cli/queue.md
          - reference/cli/scheduler.md
          - reference/cli/ui.md
          - reference/cli/why.md
      - reference/answer-document.md
      - reference/plan-document.md
      - reference/bench-document.md
      - reference/configuration.md
      - reference/plugins.md
      - reference/optional-plugins.md
      - reference/hooks.md
      - reference/names.md
      - reference/attributes.md
      - reference/testing.md
      - reference/metrics.md
      - reference/dry-run.md
      - reference/events.md
      - reference/chart.md
      - reference/rights.md
      - reference/cluster-access.md
      - reference/live-page.md
      - reference/objects.md
      - reference/compatibility.md
      - reference/glossary.md
      - reference/state-dump.md
  - Explanation:
      - explanation/ideas.md
      - explanation/cycle.md
      - explanation/waking.md
      - explanation/result-cache.md
      - explanation/reservations.md
      - explanation/leading.md
      - explanation/dry-run.md
      - explanation/differences.md
      - performance.md
      - performance/live.md
      - performance/engine.md
      - performance/soak.md
      - architecture.md
      - limits.md
