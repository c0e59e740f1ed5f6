{{- if and .Values.prometheusRule.enabled (not .Values.dryRun) }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "kruntimes-scheduler.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kruntimes-scheduler.labelsAnd" (list . (.Values.prometheusRule.labels | default dict)) | nindent 4 }}
spec:
  groups:
    - name: {{ include "kruntimes-scheduler.fullname" . | quote }}
      rules:
        {{- range $rule := fromYamlArray (include "kruntimes-scheduler.alerts" .) }}
        {{- if not (has .alert ($.Values.prometheusRule.disabled | default list)) }}
        {{- $anchor := .alert | trimPrefix "KruntimesScheduler" | lower }}
        {{- $_ := set .annotations "runbook" (printf "docs/runbooks.md#%s" $anchor) }}
        {{- $_ := set . "labels" (merge .labels ($.Values.prometheusRule.alertLabels | default dict)) }}
        {{- with $.Values.prometheusRule.runbookUrl }}
        {{- $_ := set $rule.annotations "runbook_url" (printf "%s#%s" . $anchor) }}
        {{- end }}
        - {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- end }}
{{- end }}
