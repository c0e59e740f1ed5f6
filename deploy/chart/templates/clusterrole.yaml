{{- if and .Values.rbac.create (not .Values.namespaces) }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "kruntimes-scheduler.fullname" . | quote }}
  labels:
    {{- include "kruntimes-scheduler.labels" . | nindent 4 }}
rules:
  {{- include "kruntimes-scheduler.rules" . | nindent 2 }}
{{- end }}
