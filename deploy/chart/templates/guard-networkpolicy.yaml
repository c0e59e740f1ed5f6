{{- if and (include "kruntimes-scheduler.guards" .) .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "kruntimes-scheduler.guardMetadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "kruntimes-scheduler.guardSelector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    # The API server's calls may come through a tunnel or a proxy, and so from another address than its own.
    - ports:
        - port: webhook
    - ports:
        - port: metrics
      {{- with .Values.networkPolicy.metricsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
  egress:
    {{- include "kruntimes-scheduler.egress" . | nindent 4 }}
{{- end }}
