{{- /* `kruntimes.fullname` and the like mean our templates here. To define them would clash with a parent chart's. */ -}}
{{- $short := `((?:include|template) +)"kruntimes\.(name|fullname|serviceAccount|selector|labels|image)"` -}}
{{- range .Values.extraObjects }}
---
{{ tpl (regexReplaceAll $short (kindIs "string" . | ternary . (toYaml .)) `${1}"kruntimes-scheduler.${2}"`) $ }}
{{- end }}
