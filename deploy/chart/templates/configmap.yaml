apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kruntimes-scheduler.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kruntimes-scheduler.labels" . | nindent 4 }}
data:
  {{- include "kruntimes-scheduler.files" . | nindent 2 }}
