# The scheduler with the guard, for Argo CD. Read docs/operate/install-from-git.md first.
# Set your repository and your image below. The repository needs this project's chart in vendor/kruntimes/deploy/chart.
# Let a parent Application sync this file, or apply it with kubectl after each change.
#
# The lines that begin with ## add a rule from the file scheduler/rules/my_rule.py. Uncomment them, and put in your rule's names.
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
        # If the scheduler already runs without a rule, add this in a second commit, after the file has rolled out.
        ## config:
        ##   plugins:
        ##     enabled: [MyRule]
      # This is Helm's --set-file. A path that begins with / starts at the root of the repository.
      ## fileParameters:
      ##   - name: plugins.files.my_rule
      ##     path: /scheduler/rules/my_rule.py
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
