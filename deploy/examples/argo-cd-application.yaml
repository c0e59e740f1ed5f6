# The scheduler with the guard and one rule, for Argo CD. Read docs/operate/install-from-git.md first.
# Set your repository and your image below. The repository needs these files:
#
#   vendor/kruntimes/deploy/chart      this project's chart
#   scheduler/rules/one_at_a_time.py   the rule, from docs/examples/one-at-a-time
#
# Let a parent Application sync this file, or apply it with kubectl after each change.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: kruntimes-scheduler
  namespace: argocd
  # Deleting the Application also deletes the scheduler and the guard. Their namespace stays.
  finalizers: [resources-finalizer.argocd.argoproj.io]
spec:
  project: default
  source:
    repoURL: https://git.example.com/fleet
    targetRevision: main
    path: vendor/kruntimes/deploy/chart
    helm:
      # The manual's commands and the names in ignoreDifferences assume this name.
      releaseName: kruntimes-scheduler
      # To keep the values in a file instead, write `valueFiles: [/scheduler/values.yaml]`.
      valuesObject:
        image:
          repository: registry.example.com/kruntimes-scheduler
        guard:
          enabled: true
        config:
          plugins:
            enabled: [OneAtATime]
      # This is Helm's --set-file. A path that begins with / starts at the root of the repository.
      fileParameters:
        - name: plugins.files.one_at_a_time
          path: /scheduler/rules/one_at_a_time.py
  destination:
    server: https://kubernetes.default.svc
    namespace: kruntimes-system
  # Argo CD renders the chart without reading the cluster, so each rendering has a new certificate and a new secret path for the guard.
  # These rules and RespectIgnoreDifferences keep the installed ones, so no secret needs to be in Git.
  # They also hide a later change of guard.pathSecret or guard.caBundle.
  ignoreDifferences:
    - kind: Secret
      name: kruntimes-scheduler-host-guard
      jsonPointers: [/data]
    - group: admissionregistration.k8s.io
      kind: ValidatingWebhookConfiguration
      jqPathExpressions:
        - .webhooks[].clientConfig.caBundle
        - .webhooks[].clientConfig.service.path
  syncPolicy:
    # Without pruning, the guard would keep running after you turn it off.
    automated: {prune: true, selfHeal: true}
    syncOptions: [CreateNamespace=true, RespectIgnoreDifferences=true]
