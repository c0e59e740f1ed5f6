{{- if .Values.dashboard.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kruntimes-scheduler.fullname" . }}-dashboard
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kruntimes-scheduler.labelsAnd" (list . (.Values.dashboard.labels | default dict)) | nindent 4 }}
  {{- with .Values.dashboard.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  kruntimes-scheduler.json: |
    {{- .Files.Get "files/dashboard.json" | nindent 4 }}
{{- end }}
