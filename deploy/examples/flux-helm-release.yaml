# The scheduler with the guard and one rule, for Flux. Read docs/operate/install-from-git.md first.
# Use Flux 2.9.3 or later: 2.9.0 added `literal`, and 2.9.3 corrected the loss of empty lines from rendered manifests.
# Set your image below, and let a Flux Kustomization with `prune: true` sync the folder `scheduler`. The repository needs these files:
#
#   vendor/kruntimes/deploy/chart      this project's chart
#   scheduler/flux-helm-release.yaml   this file
#   scheduler/kustomization.yaml       a copy of flux-kustomization.yaml
#   scheduler/rules/one_at_a_time.py   the rule, from docs/examples/one-at-a-time
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: kruntimes-scheduler
  namespace: flux-system
spec:
  interval: 10m
  # The manual's commands assume this name and namespace. By default, Flux would put the target namespace before the name.
  releaseName: kruntimes-scheduler
  targetNamespace: kruntimes-system
  storageNamespace: kruntimes-system
  chart:
    spec:
      chart: ./vendor/kruntimes/deploy/chart
      # `flux bootstrap` creates this GitRepository.
      sourceRef: {kind: GitRepository, name: flux-system}
      # Each commit upgrades the release, but replaces Pods only if it changes their template.
      reconcileStrategy: Revision
      # To keep the values in a file instead, list it after the chart's own, because this list replaces the chart's defaults:
      # valuesFiles: [./vendor/kruntimes/deploy/chart/values.yaml, ./scheduler/values.yaml]
  install:
    createNamespace: true
  upgrade:
    # Roll back if the new Pods do not become ready. Remove this for an upgrade that the manual runs without --rollback-on-failure.
    remediation: {remediateLastFailure: true}
  # Restore objects that somebody has changed or deleted.
  driftDetection:
    mode: enabled
  values:
    image:
      repository: registry.example.com/kruntimes-scheduler
    guard:
      enabled: true
    config:
      plugins:
        enabled: [OneAtATime]
  valuesFrom:
    - kind: ConfigMap
      name: kruntimes-scheduler-rules
      valuesKey: one_at_a_time.py
      targetPath: plugins.files.one_at_a_time
      # Without this, Flux parses the source as Helm's --set does, and splits it at its commas.
      literal: true
