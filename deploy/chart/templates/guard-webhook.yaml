{{- if include "kruntimes-scheduler.guards" . }}
{{- /* The Secret and the webhooks share a file because both need the same random values. An upgrade keeps those that are installed. */}}
{{- $name := include "kruntimes-scheduler.guardName" . }}
{{- $installed := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- /* The API server accepts no capitals in a webhook's path. */}}
{{- $pathSecret := (.Values.guard).pathSecret | default (get $installed "path-secret" | b64dec) | default (randAlphaNum 32 | lower) }}
{{- $data := dict "path-secret" (b64enc $pathSecret) }}
{{- $caBundle := (.Values.guard).caBundle | default "" | b64enc }}
{{- if not (include "kruntimes-scheduler.guardProvidedCertificate" .) }}
{{- $files := pick $installed "ca.crt" "tls.crt" "tls.key" }}
{{- if ne (len $files) 3 }}
{{- $authority := genCA $name 3650 }}
{{- $certificate := genSignedCert "guard" nil (list (include "kruntimes-scheduler.guardHost" .)) 3650 $authority }}
{{- $files = dict "ca.crt" (b64enc $authority.Cert) "tls.crt" (b64enc $certificate.Cert) "tls.key" (b64enc $certificate.Key) }}
{{- end }}
{{- $data = merge $data $files }}
{{- $caBundle = get $files "ca.crt" }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "kruntimes-scheduler.guardMetadata" . | nindent 2 }}
data:
  {{- toYaml $data | nindent 2 }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: {{ include "kruntimes-scheduler.guardWebhookName" . | quote }}
  labels:
    {{- include "kruntimes-scheduler.guardLabels" . | nindent 4 }}
  annotations:
    # AKS otherwise rewrites each namespaceSelector, and the next `helm upgrade` fails with a conflict.
    admissions.enforcer/disabled: "true"
    {{- if (.Values.guard).certManager }}
    cert-manager.io/inject-ca-from: {{ .Release.Namespace }}/{{ $name }}-tls
    {{- end }}
{{- /* Do not rename or add a webhook. Argo CD keeps the installed caBundle by the webhook's name, so a new one would not trust the guard. */}}
webhooks:
  # This one retires the Pod. Its failures are ignored, because their errors would show the secret to clients and in Events.
  - name: delete.guard.kruntimes.io
    failurePolicy: Ignore
    sideEffects: NoneOnDryRun
    {{- include "kruntimes-scheduler.guardWebhook" (list . (print "/review/" $pathSecret) $caBundle) | nindent 4 }}
  # This one refuses until the Pod is retired and empty. While the guard is down, deletions wait and no Run ends.
  - name: evict.guard.kruntimes.io
    failurePolicy: Fail
    sideEffects: None
    {{- include "kruntimes-scheduler.guardWebhook" (list . "/check" $caBundle) | nindent 4 }}
{{- end }}
