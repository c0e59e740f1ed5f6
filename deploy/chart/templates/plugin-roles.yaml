{{- if .Values.rbac.create }}
{{- $watches := dict }}
{{- range .Values.rbac.pluginWatches }}
{{- $namespace := .namespace | default "" }}
{{- $_ := set $watches $namespace (append (get $watches $namespace | default list) .) }}
{{- end }}
{{- /* These objects are outside the namespace of the release, and releases in two namespaces may have one name. */}}
{{- $name := printf "%s:%s-plugins" .Release.Namespace (include "kruntimes-scheduler.fullname" .) }}
{{- range $namespace, $granted := $watches }}
{{- $kind := ternary "ClusterRole" "Role" (empty $namespace) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  name: {{ $name | quote }}
  {{- with $namespace }}
  namespace: {{ . | quote }}
  {{- end }}
  labels:
    {{- include "kruntimes-scheduler.labels" $ | nindent 4 }}
rules:
  {{- range $granted }}
  - apiGroups: [{{ .apiGroup | default "" | quote }}]
    resources: [{{ .resource | quote }}]
    {{- /* The metrics API cannot be watched. */}}
    verbs: [list{{ if ne (.apiGroup | default "") "metrics.k8s.io" }}, watch{{ end }}]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ $name | quote }}
  {{- with $namespace }}
  namespace: {{ . | quote }}
  {{- end }}
  labels:
    {{- include "kruntimes-scheduler.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: {{ $name | quote }}
subjects:
  {{- include "kruntimes-scheduler.subjects" $ | nindent 2 }}
{{- end }}
{{- end }}
