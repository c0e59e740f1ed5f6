{{- if and .Values.rbac.create .Values.rbac.aggregateClusterRoles }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "kruntimes-scheduler.fullname" . }}-view
  labels:
    {{- include "kruntimes-scheduler.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [kruntimes.io]
    resources: [runs, runs/status, runtimes, runtimes/status, persistentworkspaces, persistentworkspaces/status]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "kruntimes-scheduler.fullname" . }}-edit
  labels:
    {{- include "kruntimes-scheduler.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  # No status: the scheduler, the controller and the daemons of the platform write it.
  - apiGroups: [kruntimes.io]
    resources: [runs, runtimes, persistentworkspaces]
    verbs: [create, delete, deletecollection, patch, update]
{{- end }}
