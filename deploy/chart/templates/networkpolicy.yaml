{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kruntimes-scheduler.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kruntimes-scheduler.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "kruntimes-scheduler.selector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    # Probes come from the Pod's own node, which no NetworkPolicy excludes.
    - ports:
        - port: metrics
      {{- with .Values.networkPolicy.metricsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
        # `helm test` asks each replica, too.
        - podSelector:
            matchLabels:
              {{- include "kruntimes-scheduler.testSelector" $ | nindent 14 }}
      {{- end }}
  egress:
    {{- include "kruntimes-scheduler.egress" . | nindent 4 }}
{{- end }}
