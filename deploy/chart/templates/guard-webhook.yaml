{{- if include "kruntimes-scheduler.guards" . }}
{{- /* The Secret and the webhooks share a file because both need the same random values. An upgrade keeps those that are installed. */}}
{{- $name := include "kruntimes-scheduler.guardName" . }}
{{- $installed := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- /* The API server accepts no capitals in a webhook's path. */}}
{{- $pathSecret := .Values.guard.pathSecret | default (get $installed "path-secret" | b64dec) | default (randAlphaNum 32 | lower) }}
{{- $data := dict "path-secret" (b64enc $pathSecret) }}
{{- $caBundle := .Values.guard.caBundle | default "" | b64enc }}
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
    {{- if .Values.guard.certManager }}
    cert-manager.io/inject-ca-from: {{ .Release.Namespace }}/{{ $name }}-tls
    {{- end }}
webhooks:
  - name: delete.guard.kruntimes.io
    rules:
      - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods], scope: Namespaced}
    objectSelector:
      matchExpressions:
        - {key: runtime, operator: Exists}
    {{- include "kruntimes-scheduler.guardWebhook" (list . $pathSecret $caBundle) | nindent 4 }}
      # A Pod that has lost its label `app` still gets Runs. Its heartbeat tells it from other applications' Pods.
      - name: runtime-pod
        expression: >-
          ("app" in oldObject.metadata.labels &&
          oldObject.metadata.labels["app"] == "kruntimes-" + oldObject.metadata.labels["runtime"]) ||
          (oldObject.metadata.name.startsWith("runtime-") && has(oldObject.status.conditions) &&
          oldObject.status.conditions.exists(c, c.type == "kruntimes.io/RuntimedReady"))
      - name: not-terminating
        expression: "!has(oldObject.metadata.deletionTimestamp)"
      # `kubectl delete --force`, the kubelet and the garbage collector of Pods give no grace period.
      - name: not-forced
        expression: "!(has(request.options.gracePeriodSeconds) && request.options.gracePeriodSeconds == 0)"
      # Preemption and the eviction for a taint set this condition first, and must not wait for a Run.
      - name: not-disrupted
        expression: >-
          !(has(oldObject.status.conditions) &&
          oldObject.status.conditions.exists(c, c.type == "DisruptionTarget" && c.status == "True"))
      - name: not-deleted-with-its-owner-or-namespace
        expression: >-
          !(request.userInfo.username in ["system:serviceaccount:kube-system:namespace-controller",
          "system:serviceaccount:kube-system:generic-garbage-collector"])
  - name: evict.guard.kruntimes.io
    rules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods/eviction], scope: Namespaced}
    {{- include "kruntimes-scheduler.guardWebhook" (list . $pathSecret $caBundle) | nindent 4 }}
      # An Eviction has only the name of its Pod, and not the labels.
      - name: runtime-pod
        expression: request.name.startsWith("runtime-")
      - name: not-a-pod-of-the-guard
        expression: '!(request.namespace == "{{ .Release.Namespace }}" && request.name.startsWith("{{ $name }}-"))'
      # `kubectl drain --dry-run=server` says so only here.
      - name: not-a-dry-run-of-drain
        expression: "!(has(object.deleteOptions) && has(object.deleteOptions.dryRun) && size(object.deleteOptions.dryRun) > 0)"
{{- end }}
