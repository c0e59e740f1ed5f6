{{- if .Values.replicas }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "kruntimes-scheduler.fullname" . }}-test
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kruntimes-scheduler.labelsAnd" (list . (fromYaml (include "kruntimes-scheduler.testSelector" .))) | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- with .Values.podSecurityContext }}
  securityContext:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" }}
  {{- with get $.Values $field }}
  {{ $field }}:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  containers:
    - name: test
      image: {{ include "kruntimes-scheduler.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command: [python, -c]
      args:
        - |
          {{- .Files.Get "files/helm_test.py" | nindent 10 }}
        - {{ include "kruntimes-scheduler.fullname" . }}.{{ .Release.Namespace }}.svc
        - {{ int .Values.metrics.port | quote }}
        - {{ ternary (min 1 .Values.replicas) (int .Values.replicas) .Values.dryRun | quote }}
        - "60"
      {{- with .Values.containerSecurityContext }}
      securityContext:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
