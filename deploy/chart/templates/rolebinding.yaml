{{- if and .Values.rbac.create (include "kruntimes-scheduler.elects" .) }}
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "kruntimes-scheduler.fullname" . }}-leader-election
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kruntimes-scheduler.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "kruntimes-scheduler.fullname" . }}-leader-election
subjects:
  {{- include "kruntimes-scheduler.subjects" . | nindent 2 }}
{{- end }}
