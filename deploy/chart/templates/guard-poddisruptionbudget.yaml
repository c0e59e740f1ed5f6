{{- if and (include "kruntimes-scheduler.guards" .) .Values.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "kruntimes-scheduler.guardMetadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "kruntimes-scheduler.guardSelector" . | nindent 6 }}
{{- end }}
