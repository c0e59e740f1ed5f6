{{- if and .Values.rbac.create (include "kruntimes-scheduler.elects" .) }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "kruntimes-scheduler.fullname" . }}-leader-election
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kruntimes-scheduler.labels" . | nindent 4 }}
rules:
  # `resourceNames` cannot restrict `create`: the object has no name yet when the API server checks the right.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [kruntimes-scheduler.kruntimes.com]
    verbs: [get, update]
{{- end }}
