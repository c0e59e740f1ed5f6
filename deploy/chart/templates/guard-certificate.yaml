{{- if and (include "kruntimes-scheduler.guards" .) (.Values.guard).certManager }}
{{- $name := include "kruntimes-scheduler.guardName" . }}
{{- /* An authority outlives the certificates that it signs, so the API server trusts both the old and the new one during a renewal. */}}
{{- $objects := list
  (list "Issuer" "self" (dict "selfSigned" dict))
  (list "Certificate" "ca" (dict "isCA" true "commonName" $name "duration" "87600h" "secretName" (print $name "-ca") "issuerRef" (dict "name" (print $name "-self"))))
  (list "Issuer" "ca" (dict "ca" (dict "secretName" (print $name "-ca"))))
  (list "Certificate" "tls" (dict "dnsNames" (list (include "kruntimes-scheduler.guardHost" .)) "secretName" (print $name "-tls") "issuerRef" (dict "name" (print $name "-ca"))))
}}
{{- range $objects }}
---
apiVersion: cert-manager.io/v1
kind: {{ index . 0 }}
metadata:
  name: {{ $name }}-{{ index . 1 }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "kruntimes-scheduler.guardLabels" $ | nindent 4 }}
spec:
  {{- index . 2 | toYaml | nindent 2 }}
{{- end }}
{{- end }}
