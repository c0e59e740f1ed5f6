{{- /*
Refuses a release that does not go together with a scheduler that the cluster already has.
Argo CD and `helm template` have no `lookup`, so they find no such scheduler.
*/ -}}
{{- define "kruntimes-scheduler.checkOtherSchedulers" -}}
{{- if and (include "kruntimes-scheduler.elects" .) (int .Values.replicas) }}
{{- include "kruntimes-scheduler.checkOtherReleases" . }}
{{- end }}
{{- /* A forbidden `lookup` cannot be caught, and whoever turns off one of the last two values may lack the permission. */}}
{{- if and .Release.IsInstall (not .Values.dryRun) (include "kruntimes-scheduler.clusterScoped" .) .Values.rbac.create }}
{{- include "kruntimes-scheduler.checkLeases" . }}
{{- end }}
{{- end -}}

{{- /* Releases in one namespace share the Lease, so only the namespaces of the one that leads get placements. */ -}}
{{- define "kruntimes-scheduler.checkOtherReleases" -}}
{{- $wanted := include "kruntimes-scheduler.arguments" . | fromYamlArray | include "kruntimes-scheduler.servedBy" }}
{{- $refusal := "" }}
{{- $unchanged := false }}
{{- range $deployment := (lookup "apps/v1" "Deployment" .Release.Namespace "").items }}
{{- range .spec.template.spec.containers }}
{{- $arguments := .args | default list }}
{{- if and $deployment.spec.replicas (has "--config=/etc/kruntimes/config.yaml" $arguments) (has "--leader-elect" $arguments) }}
{{- $served := include "kruntimes-scheduler.servedBy" $arguments }}
{{- if include "kruntimes-scheduler.isOwnDeployment" (list $ $deployment) }}
{{- $unchanged = eq $served $wanted }}
{{- else if ne $served $wanted }}
{{- $refusal = printf "namespaces: the Deployment %s serves %s, and this release would serve %s. Schedulers in %s share one Lease, so only one of the two would place Runs: install each shard in a namespace of its own. See docs/operate/sizing.md#shard-a-cluster" $deployment.metadata.name $served $wanted $.Release.Namespace }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- /* An upgrade that keeps its namespaces makes nothing worse, and may be a repair. */}}
{{- if and $refusal (not $unchanged) }}
{{- fail $refusal }}
{{- end }}
{{- end -}}

{{- /* Takes the arguments of a scheduler. Gives its namespaces as a text that is the same in any order. */ -}}
{{- define "kruntimes-scheduler.servedBy" -}}
{{- $option := regexFindAll `--namespaces[= ]\S+` (join " " .) -1 | last | default "" }}
{{- regexReplaceAll `^--namespaces.` $option "" | splitList "," | uniq | sortAlpha | join ", " | default "all namespaces" }}
{{- end -}}

{{- define "kruntimes-scheduler.checkLeases" -}}
{{- $name := "kruntimes-scheduler.kruntimes.com" }}
{{- $guide := "docs/operate/replace-the-go-scheduler.md" }}
{{- $elects := include "kruntimes-scheduler.elects" . }}
{{- /* A shard expects leaders in other namespaces, so it needs no permission to list them. */}}
{{- if not .Values.namespaces }}
{{- range (lookup "coordination.k8s.io/v1" "Lease" "" "").items }}
{{- $namespace := .metadata.namespace }}
{{- $shared := and $elects (eq $namespace $.Release.Namespace) }}
{{- if and (eq .metadata.name $name) (not $shared) }}
{{- with include "kruntimes-scheduler.otherLeader" (list $ .) }}
{{- fail (printf "another scheduler, %s, leads in the namespace %s. This release would not share its Lease, so both would place Runs and overcommit Pods. To replace the Go scheduler, follow %s. If the other one is a shard, set namespaces to those that it does not serve. If you have just stopped it, try again in two minutes" . $namespace $guide) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if and $elects (not (kindIs "bool" (.Values.guard).enabled)) }}
{{- with include "kruntimes-scheduler.otherLeader" (list . (lookup "coordination.k8s.io/v1" "Lease" .Release.Namespace $name)) }}
{{- fail (printf "guard.enabled: another scheduler, %s, leads in this namespace, so set this value to true or false. While the Go scheduler runs, set false and follow %s, because it keeps placing Runs on the Pods that the guard drains" . $guide) }}
{{- end }}
{{- end }}
{{- end -}}

{{- /*
Takes (list $ a Lease). Gives its holder, if that has renewed it within two minutes and is no Pod of this release; else nothing.
The two minutes allow for a difference between its clock and Helm's. A released Lease has no holder.
*/ -}}
{{- define "kruntimes-scheduler.otherLeader" -}}
{{- $chart := first . }}
{{- $lease := last . }}
{{- if and ($lease.spec).holderIdentity ($lease.spec).renewTime }}
{{- $age := sub (now).Unix (mustToDate "2006-01-02T15:04:05Z07:00" $lease.spec.renewTime).Unix }}
{{- /* Both schedulers write the name of their Pod, an underscore and a random suffix. */}}
{{- $pod := splitList "_" $lease.spec.holderIdentity | first }}
{{- $ownPods := printf "^%s-[a-z0-9]+-[a-z0-9]{5}$" (include "kruntimes-scheduler.fullname" $chart) }}
{{- $isOwn := and (eq $lease.metadata.namespace $chart.Release.Namespace) (regexMatch $ownPods $pod) }}
{{- if and (le $age 120) (not $isOwn) }}{{ $pod }}{{ end }}
{{- end }}
{{- end -}}
