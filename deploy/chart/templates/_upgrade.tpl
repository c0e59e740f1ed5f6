{{- /*
Refuses an upgrade that has forgotten a plugin file or `namespaces`, by comparing it with the installed Deployment.
Argo CD and `helm template` have no `lookup`, so they find nothing to compare.
*/ -}}
{{- define "kruntimes-scheduler.checkUpgrade" -}}
{{- $files := include "kruntimes-scheduler.pluginFileNames" . | splitList " " }}
{{- /* A consent that could stay beside what it is about would turn the check off for good. */}}
{{- range .Values.plugins.removedFiles }}
{{- if has . $files }}
{{- fail (printf "plugins.removedFiles: %s is also in plugins.files: take it out of one of the two. With --reuse-values, Helm keeps every file" .) }}
{{- end }}
{{- end }}
{{- if and .Values.allNamespaces .Values.namespaces }}
{{- fail "allNamespaces: not together with namespaces: remove one of the two" }}
{{- end }}
{{- range (lookup "apps/v1" "Deployment" .Release.Namespace "").items }}
{{- if include "kruntimes-scheduler.isOwnDeployment" (list $ .) }}
{{- include "kruntimes-scheduler.checkDroppedFiles" (list $ .spec.template) }}
{{- include "kruntimes-scheduler.checkDroppedNamespaces" (list $ .spec.template) }}
{{- end }}
{{- end }}
{{- end -}}

{{- /* Takes (list $ a Deployment). The selector finds the scheduler's even if the upgrade has forgotten fullnameOverride too. */ -}}
{{- define "kruntimes-scheduler.isOwnDeployment" -}}
{{- $selector := include "kruntimes-scheduler.selector" (first .) | fromYaml }}
{{- $name := include "kruntimes-scheduler.fullname" (first .) }}
{{- if or (eq (last .).metadata.name $name) (deepEqual (last .).spec.selector.matchLabels $selector) }}yes{{ end }}
{{- end -}}

{{- /* Takes (list $ the installed Pod template). */ -}}
{{- define "kruntimes-scheduler.checkDroppedFiles" -}}
{{- $chart := first . }}
{{- $files := include "kruntimes-scheduler.pluginFileNames" $chart | splitList " " }}
{{- $removed := $chart.Values.plugins.removedFiles | default list }}
{{- $dropped := list }}
{{- range include "kruntimes-scheduler.mountedFiles" (last .).spec | splitList " " }}
{{- if hasSuffix ".py" . }}
{{- $name := trimSuffix ".py" . }}
{{- if not (or (has $name $files) (has $name $removed)) }}
{{- $dropped = append $dropped $name }}
{{- end }}
{{- end }}
{{- end }}
{{- with $dropped }}
{{- fail (printf "plugins.files: this upgrade would drop %s: give each file again, as in --set-file plugins.files.%s=FILE.py, or list its name in plugins.removedFiles" (join ", " .) (first .)) }}
{{- end }}
{{- end -}}

{{- /*
Takes a Pod's spec. The files that its scheduler gets from annotations, separated by spaces. Only the mount tells,
because Helm never removes an annotation or a volume that `kubectl rollout undo` has brought back.
*/ -}}
{{- define "kruntimes-scheduler.mountedFiles" -}}
{{- $mounted := list }}
{{- range .containers }}
{{- range .volumeMounts }}
{{- if eq .mountPath "/etc/kruntimes" }}{{ $mounted = append $mounted .name }}{{ end }}
{{- end }}
{{- end }}
{{- range .volumes }}
{{- if has .name $mounted }}
{{- range dig "downwardAPI" "items" list . }}{{ .path }} {{ end }}
{{- end }}
{{- end }}
{{- end -}}

{{- /* Takes (list $ the installed Pod template). It compares arguments, because extraArgs can name the namespaces too. */ -}}
{{- define "kruntimes-scheduler.checkDroppedNamespaces" -}}
{{- $chart := first . }}
{{- $option := `--namespaces[= ]\S+` }}
{{- $wanted := include "kruntimes-scheduler.arguments" $chart | fromYamlArray | join " " | regexFind $option }}
{{- range (last .).spec.containers }}
{{- $installed := join " " .args | regexFind $option }}
{{- if and (eq .name "scheduler") $installed (not $wanted) (not $chart.Values.allNamespaces) }}
{{- fail (printf "namespaces: the installed scheduler has %s, and this upgrade would take over the whole cluster: give the list again, or set allNamespaces to true" $installed) }}
{{- end }}
{{- end }}
{{- end -}}
