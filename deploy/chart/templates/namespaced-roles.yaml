{{- if .Values.rbac.create }}
{{- range .Values.namespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "kruntimes-scheduler.fullname" $ | quote }}
  namespace: {{ . | quote }}
  labels:
    {{- include "kruntimes-scheduler.labels" $ | nindent 4 }}
rules:
  {{- include "kruntimes-scheduler.rules" $ | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "kruntimes-scheduler.fullname" $ | quote }}
  namespace: {{ . | quote }}
  labels:
    {{- include "kruntimes-scheduler.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "kruntimes-scheduler.fullname" $ | quote }}
subjects:
  {{- include "kruntimes-scheduler.subjects" $ | nindent 2 }}
{{- end }}
{{- end }}
