# What `kruntimes drain` needs with -A or --node. The command that it runs needs its own permissions.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kruntimes-drain
rules:
  - apiGroups: [kruntimes.io]
    resources: [runtimes, runs, persistentworkspaces]
    verbs: [list]
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [list]
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, patch]
  # Optional. With it, --node w2 does not also drain w2.zone-b if the Node w2 exists but has no Runtime Pod.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
