{{- /* "yes" if the guard is installed; else nothing. After `--reuse-values` from an older chart, any value of `guard` may be missing. */ -}}
{{- define "kruntimes-scheduler.guards" -}}
{{- if kindIs "bool" (.Values.guard).enabled -}}
{{- if (.Values.guard).enabled }}yes{{ end -}}
{{- else if and (not .Values.dryRun) (include "kruntimes-scheduler.clusterScoped" .) }}yes{{ end -}}
{{- end -}}

{{- /* An upgrade must not add the guard unasked, because the cluster may not be ready for it. */ -}}
{{- define "kruntimes-scheduler.checkGuardIsWanted" -}}
{{- if and .Release.IsUpgrade (not (kindIs "bool" (.Values.guard).enabled)) }}
{{- /* Either object shows that there is a guard, so an upgrade can restore the other. Their names change with fullnameOverride. */}}
{{- $deployments := lookup "apps/v1" "Deployment" .Release.Namespace "" }}
{{- $accounts := lookup "v1" "ServiceAccount" .Release.Namespace "" }}
{{- $selector := fromYaml (include "kruntimes-scheduler.guardSelector" .) }}
{{- $installed := false }}
{{- range concat ($deployments.items | default list) ($accounts.items | default list) }}
{{- if deepEqual $selector (pick (.metadata.labels | default dict) "app.kubernetes.io/name" "app.kubernetes.io/instance") }}
{{- $installed = true }}
{{- end }}
{{- end }}
{{- /* A preview that does not read the cluster gets no list at all, not even an empty one. */}}
{{- if and $deployments (not $installed) }}
{{- fail "guard.enabled: this release has no guard, so set this value to true or false. Without the guard, each rollout of a Runtime ends its Runs. Before you set true, check that the Go scheduler has stopped, and that a quota in this namespace allows four Pods more than replicas. Afterwards run the probe that Helm prints, because no Runtime Pod can be deleted while the API server cannot reach the guard. See docs/operate/guard.md" }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "kruntimes-scheduler.guardName" -}}
{{- include "kruntimes-scheduler.fullname" . }}-guard
{{- end -}}

{{- /* The webhook configuration belongs to no namespace, so its name keeps the releases of two namespaces apart. */ -}}
{{- define "kruntimes-scheduler.guardWebhookName" -}}
{{- include "kruntimes-scheduler.guardName" . }}.{{ .Release.Namespace }}
{{- end -}}

{{- define "kruntimes-scheduler.guardPort" -}}
{{- (.Values.guard).port | default 10250 | int -}}
{{- end -}}

{{- /* The name differs from the scheduler's, so that no selector of one matches the Pods of the other. */ -}}
{{- define "kruntimes-scheduler.guardSelector" -}}
app.kubernetes.io/name: {{ printf "%s-guard" (include "kruntimes-scheduler.name" . | trunc 57) }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "kruntimes-scheduler.guardLabels" -}}
{{- include "kruntimes-scheduler.labelsAnd" (list . (fromYaml (include "kruntimes-scheduler.guardSelector" .))) -}}
{{- end -}}

{{- /* The metadata of most of the guard's objects. It ends with the labels, to which the Service adds one. */ -}}
{{- define "kruntimes-scheduler.guardMetadata" -}}
name: {{ include "kruntimes-scheduler.guardName" . | quote }}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "kruntimes-scheduler.guardLabels" . | nindent 2 }}
{{- end -}}

{{- /* The name that the API server expects in the guard's certificate. */ -}}
{{- define "kruntimes-scheduler.guardHost" -}}
{{- include "kruntimes-scheduler.guardName" . }}.{{ .Release.Namespace }}.svc
{{- end -}}

{{- /* The Secret with the certificate, if the user or cert-manager provides it; nothing if the chart makes it. */ -}}
{{- define "kruntimes-scheduler.guardProvidedCertificate" -}}
{{- if (.Values.guard).certManager }}{{ include "kruntimes-scheduler.guardName" . }}-tls{{ else }}{{ (.Values.guard).tlsSecret | default "" }}{{ end -}}
{{- end -}}

{{- /* An expression: whether `oldObject` is a Runtime Pod. One that has lost its label `app` still gets Runs, and is known by its heartbeat. */ -}}
{{- define "kruntimes-scheduler.isRuntimePod" -}}
has(oldObject.metadata.labels) && "runtime" in oldObject.metadata.labels &&
(("app" in oldObject.metadata.labels &&
oldObject.metadata.labels["app"] == "kruntimes-" + oldObject.metadata.labels["runtime"]) ||
(oldObject.metadata.name.startsWith("runtime-") && has(oldObject.status.conditions) &&
oldObject.status.conditions.exists(c, c.type == "kruntimes.io/RuntimedReady")))
{{- end -}}

{{- /* What both webhooks share, as (list $ path caBundle). They must get the same requests. DELETE is a deletion, and CREATE an eviction. */ -}}
{{- define "kruntimes-scheduler.guardWebhook" -}}
{{- $root := index . 0 -}}
{{- $name := include "kruntimes-scheduler.guardName" $root -}}
admissionReviewVersions: [v1]
# The guard takes up to 8 seconds to allow the deletion of an idle Pod.
timeoutSeconds: 15
clientConfig:
  service:
    name: {{ $name | quote }}
    namespace: {{ $root.Release.Namespace | quote }}
    port: 443
    path: {{ index . 1 }}
  {{- with index . 2 }}
  caBundle: {{ . | quote }}
  {{- end }}
rules:
  - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods], scope: Namespaced}
  - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods/eviction], scope: Namespaced}
# An Eviction has no labels. This is written out so that it replaces an installed selector.
objectSelector: {}
{{- with $root.Values.namespaces }}
namespaceSelector:
  matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }}}
{{- end }}
matchConditions:
  - name: not-a-dry-run
    expression: "!(has(request.dryRun) && request.dryRun)"
  - name: not-by-the-guard
    expression: request.userInfo.username != "system:serviceaccount:{{ $root.Release.Namespace }}:{{ $name }}"
  # An Eviction has only the name of its Pod.
  - name: runtime-pod
    expression: >-
      request.operation == "CREATE" ? request.name.startsWith("runtime-") :
      {{- include "kruntimes-scheduler.isRuntimePod" $root | nindent 6 }}
  - name: not-terminating
    expression: '!(request.operation == "DELETE" && has(oldObject.metadata.deletionTimestamp))'
  # `kubectl delete --force`, the kubelet and the garbage collector of Pods give no grace period.
  # The API server fills in the Pod's own before it asks, so each deletion looks forced if that is 0. But a ReplicaSet never forces one.
  - name: not-forced
    expression: >-
      !(request.operation == "DELETE" && has(request.options.gracePeriodSeconds) && request.options.gracePeriodSeconds == 0) ||
      (request.userInfo.username in ["system:serviceaccount:kube-system:replicaset-controller", "system:kube-controller-manager"] &&
      has(oldObject.spec.terminationGracePeriodSeconds) && oldObject.spec.terminationGracePeriodSeconds == 0 &&
      has(oldObject.spec.nodeName) && !(has(oldObject.status.phase) && oldObject.status.phase in ["Succeeded", "Failed"]))
  # Preemption and the eviction for a taint set this condition first, and must not wait for a Run.
  - name: not-disrupted
    expression: >-
      !(request.operation == "DELETE" && has(oldObject.status.conditions) &&
      oldObject.status.conditions.exists(c, c.type == "DisruptionTarget" && c.status == "True"))
  - name: not-deleted-with-its-owner-or-namespace
    expression: >-
      !(request.userInfo.username in ["system:serviceaccount:kube-system:namespace-controller",
      "system:serviceaccount:kube-system:generic-garbage-collector"])
  - name: not-a-pod-of-the-guard
    expression: >-
      !(request.operation == "CREATE" && request.namespace == "{{ $root.Release.Namespace }}" && request.name.startsWith("{{ $name }}-"))
  # `kubectl drain --dry-run=server` says so only here.
  - name: not-a-dry-run-of-drain
    expression: >-
      !(request.operation == "CREATE" && has(object.deleteOptions) &&
      has(object.deleteOptions.dryRun) && size(object.deleteOptions.dryRun) > 0)
{{- end -}}
