# These manifests have no guard, because they cannot contain its private key.
# A rollout of a Runtime therefore ends its Runs. Install the chart instead, or follow docs/operate/drain.md.
# `kubectl apply -k` of this folder, or of an overlay that names your image.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - serviceaccount.yaml
  - clusterrole.yaml
  - clusterrolebinding.yaml
  - role.yaml
  - rolebinding.yaml
  - configmap.yaml
  - deployment.yaml
  - service.yaml
  - poddisruptionbudget.yaml
  - readable-runs-policy.yaml
