# The scheduler with the guard, for Flux. Read docs/operate/install-from-git.md first.
# Use Flux 2.9.3 or later: 2.9.0 added `literal`, and 2.9.3 corrected the loss of empty lines from rendered manifests.
# In a trial, helm-controller installed the chart, shipped files unchanged, rolled back a broken rule, kept the guard's
# certificate, and stayed suspended under a parent.
# Set your image below, and let a Flux Kustomization with `prune: true` sync the folder `scheduler`. The repository needs these files:
#
#   vendor/kruntimes/deploy/chart      this project's chart
#   scheduler/flux-helm-release.yaml   this file
#   scheduler/kustomization.yaml       a copy of flux-kustomization.yaml
#
# If a Kustomization syncs the root of the repository, Flux takes the chart's files for manifests, and fails on Chart.yaml.
# To make it skip them, create vendor/kruntimes/kustomization.yaml with the line `resources: []`. Do not use .sourceignore for that,
# because it would hide the chart from this release too.
#
# The lines that begin with ## add a rule from the file scheduler/rules/my_rule.py. Uncomment them here and in kustomization.yaml,
# and put in your rule's names.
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
      # Flux reads the chart and any `valuesFiles` again only when the chart's version changes, so keep your values in this file.
      # Do not set `reconcileStrategy: Revision`. When you revert a bad rule, Flux would then see a new chart before the rule's
      # ConfigMap has changed, deploy the bad rule again, and wait for its timeout.
      chart: ./vendor/kruntimes/deploy/chart
      # `flux bootstrap` creates this GitRepository.
      sourceRef: {kind: GitRepository, name: flux-system}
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
    # The guard is on by default. Without `guard.enabled`, the installation fails if it finds that the Go scheduler leads.
    ## config:
    ##   plugins:
    ##     enabled: [MyRule]
  ## valuesFrom:
  ##   - kind: ConfigMap
  ##     name: kruntimes-scheduler-rules
  ##     valuesKey: my_rule.py
  ##     targetPath: plugins.files.my_rule
  ##     # Without this, Flux parses the source as Helm's --set does, and splits it at its commas.
  ##     literal: true
