# Copy this file to kustomization.yaml, beside flux-helm-release.yaml.
# The lines that begin with ## put a rule's Python file into a ConfigMap for that release.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - flux-helm-release.yaml
## configMapGenerator:
##   - name: kruntimes-scheduler-rules
##     namespace: flux-system
##     files:
##       - rules/my_rule.py
##     options:
##       # kustomize would not add the suffix to the name in the HelmRelease.
##       disableNameSuffixHash: true
##       labels:
##         # Upgrade the release as soon as a rule changes.
##         reconcile.fluxcd.io/watch: Enabled
##       annotations:
##         # Leave any ${...} in the Python source alone.
##         kustomize.toolkit.fluxcd.io/substitute: disabled
