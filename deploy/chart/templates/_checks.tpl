{{- /* What the schema cannot say: values that do not go together. */ -}}
{{- define "kruntimes-scheduler.checks" -}}
{{- include "kruntimes-scheduler.checkReservedNames" . }}
{{- if and (hasKey .Values "enabled") (not .Values.enabled) }}
{{- fail "enabled: false works only as the condition of a dependency: name it in the parent's Chart.yaml" }}
{{- end }}
{{- if and (gt (int .Values.replicas) 1) (not .Values.leaderElection.enabled) (not .Values.dryRun) }}
{{- fail "replicas: more than one needs leaderElection.enabled, or each of them places every Run" }}
{{- end }}
{{- with include "kruntimes-scheduler.debugPort" . }}
{{- if has (int .) (list (int $.Values.metrics.port) (int $.Values.health.port)) }}
{{- fail (printf "debug.port: %s is also metrics.port or health.port: choose another" .) }}
{{- end }}
{{- end }}
{{- if include "kruntimes-scheduler.elects" . }}
{{- with .Values.leaderElection }}
{{- /* The rules of LeaseDurations.check in the scheduler, which would refuse to start. */}}
{{- $deadline := include "kruntimes-scheduler.milliseconds" .renewDeadline | int64 }}
{{- if le (mul $deadline 10) (mul (include "kruntimes-scheduler.milliseconds" .retryPeriod) 12) }}
{{- fail (printf "leaderElection.renewDeadline: %s is too short: make it longer than 1.2 times retryPeriod, %s" .renewDeadline .retryPeriod) }}
{{- end }}
{{- if lt (include "kruntimes-scheduler.milliseconds" .leaseDuration | int64) (add $deadline 2000) }}
{{- fail (printf "leaderElection.leaseDuration: %s is too short: make it at least 2s longer than renewDeadline, %s" .leaseDuration .renewDeadline) }}
{{- end }}
{{- end }}
{{- end }}
{{- if include "kruntimes-scheduler.guards" . }}
{{- include "kruntimes-scheduler.checkGuard" . }}
{{- end }}
{{- if and .Values.plugins.requirements .Values.plugins.volume }}
{{- fail "plugins.volume: not together with plugins.requirements: both fill /plugins" }}
{{- end }}
{{- if and .Values.plugins.wheelhouse (not .Values.plugins.requirements) }}
{{- fail "plugins.wheelhouse: plugins.requirements must say which of its wheels are installed" }}
{{- end }}
{{- with .Values.serviceMonitor }}
{{- if and .scrapeTimeout (gt (include "kruntimes-scheduler.milliseconds" .scrapeTimeout | int) (include "kruntimes-scheduler.milliseconds" .interval | int)) }}
{{- fail (printf "serviceMonitor.scrapeTimeout: %s is longer than serviceMonitor.interval, %s; Prometheus refuses that" .scrapeTimeout .interval) }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "kruntimes-scheduler.checkGuard" -}}
{{- if .Values.dryRun }}
{{- fail "guard.enabled: not together with dryRun, because the Go scheduler keeps placing Runs on the Pods that the guard drains: turn the guard on after the switch" }}
{{- end }}
{{- $port := include "kruntimes-scheduler.guardPort" . }}
{{- if has (int $port) (list (int .Values.metrics.port) (int .Values.health.port)) }}
{{- fail (printf "guard.port: %s is also metrics.port or health.port: choose another" $port) }}
{{- end }}
{{- if and .Values.guard.certManager .Values.guard.tlsSecret }}
{{- fail "guard.tlsSecret: not together with guard.certManager: both provide the certificate" }}
{{- end }}
{{- if ne (empty .Values.guard.tlsSecret) (empty .Values.guard.caBundle) }}
{{- fail "guard.tlsSecret and guard.caBundle: set both or neither, because the API server checks the certificate against that authority" }}
{{- end }}
{{- end -}}

{{- /* The schema could refuse these names too, but Helm would not print the reason. */ -}}
{{- define "kruntimes-scheduler.checkReservedNames" -}}
{{- $own := fromYaml (include "kruntimes-scheduler.ownLabels" .) }}
{{- $ofPods := dict "commonLabels" .Values.commonLabels "podLabels" .Values.podLabels "helmTest.podLabels" (.Values.helmTest).podLabels }}
{{- $ofOthers := dict "serviceMonitor.labels" (.Values.serviceMonitor).labels "prometheusRule.labels" (.Values.prometheusRule).labels "dashboard.labels" (.Values.dashboard).labels }}
{{- range $group := list $ofPods $ofOthers }}
{{- range $path, $labels := $group }}
{{- range $label, $_ := $labels }}
{{- if hasKey $own $label }}
{{- fail (printf "%s: the chart sets the label %s itself, to identify the objects of this release: remove it from your values" $path $label) }}
{{- end }}
{{- if and (eq $label "runtime") (hasKey $ofPods $path) }}
{{- fail (printf "%s: the label runtime marks a Runtime Pod, which the Pods of this chart are not: choose another key" $path) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- range $annotation, $_ := (.Values.helmTest).podAnnotations }}
{{- if has $annotation (list "helm.sh/hook" "helm.sh/hook-delete-policy") }}
{{- fail (printf "helmTest.podAnnotations: the chart sets %s itself, so that the Pod exists only for a test: remove it from your values" $annotation) }}
{{- end }}
{{- end }}
{{- if hasKey (.Values.podAnnotations | default dict) "checksum/files" }}
{{- fail "podAnnotations: the chart sets checksum/files itself, so that a changed configuration replaces the Pods: remove it from your values" }}
{{- end }}
{{- range .Values.env }}
{{- if eq .name "POD_NAMESPACE" }}
{{- fail "env: the chart sets POD_NAMESPACE itself, to the namespace of the Lease: remove it from your values" }}
{{- end }}
{{- end }}
{{- range .Values.extraVolumes }}
{{- if has .name (list "configuration" "plugins" "temporary" "wheelhouse") }}
{{- fail (printf "extraVolumes: the chart uses the name %s for a volume of its own: choose another name" .name) }}
{{- end }}
{{- end }}
{{- range (.Values.rbac).pluginWatches }}
{{- if and (not .apiGroup) (eq .resource "secrets") }}
{{- fail "rbac.pluginWatches: plugins cannot watch Secrets: mount the Secret with extraVolumes instead" }}
{{- end }}
{{- end }}
{{- end -}}

{{- /* A duration such as `1m30s`, as a number. */ -}}
{{- define "kruntimes-scheduler.milliseconds" -}}
{{- $zero := toDate "2006-01-02" "1970-01-01" -}}
{{- sub (mustDateModify . $zero).UnixMilli $zero.UnixMilli -}}
{{- end -}}
