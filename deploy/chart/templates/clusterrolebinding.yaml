{{- if and .Values.rbac.create (not .Values.namespaces) }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "kruntimes-scheduler.fullname" . | quote }}
  labels:
    {{- include "kruntimes-scheduler.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "kruntimes-scheduler.fullname" . | quote }}
subjects:
  {{- include "kruntimes-scheduler.subjects" . | nindent 2 }}
{{- end }}
