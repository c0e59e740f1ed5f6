{{- if include "kruntimes-scheduler.guards" . }}
{{- /* RBAC cannot tell one Pod or field from another, so this limits the guard's credentials to the writes of cluster/guard/pod_api.py. */}}
{{- $name := include "kruntimes-scheduler.guardWebhookName" . }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name | quote }}
  labels:
    {{- include "kruntimes-scheduler.guardLabels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [UPDATE, DELETE], resources: [pods]}
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods/eviction]}
  matchConditions:
    - name: by-the-guard
      expression: request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:{{ include "kruntimes-scheduler.guardName" . }}"
  variables:
    {{- range $field, $empty := dict "labels" "{}" "annotations" "{}" "ownerReferences" "[]" "finalizers" "[]" }}
    - name: {{ $field }}
      expression: "has(dyn(object).metadata.{{ $field }}) ? dyn(object).metadata.{{ $field }} : {{ $empty }}"
    - name: old_{{ $field }}
      expression: "has(dyn(oldObject).metadata.{{ $field }}) ? dyn(oldObject).metadata.{{ $field }} : {{ $empty }}"
    {{- end }}
  validations:
    - message: the guard may touch only Runtime Pods
      expression: >-
        request.operation == "CREATE" ? request.name.startsWith("runtime-") :
        {{- include "kruntimes-scheduler.isRuntimePod" . | nindent 8 }}
    - message: the guard may send only evictions that charge a disruption budget and delete nothing
      expression: >-
        request.operation != "CREATE" ||
        dyn(object).?deleteOptions.?preconditions.?uid.orValue("") == "00000000-0000-0000-0000-000000000000"
    - message: the guard may delete only retired Pods
      expression: request.operation != "DELETE" || "kruntimes.io/retired" in variables.old_labels
    - message: the guard may not change a Pod's spec or finalizers
      expression: >-
        request.operation != "UPDATE" ||
        (dyn(object).spec == dyn(oldObject).spec && variables.finalizers == variables.old_finalizers)
    - message: the guard may change a Pod's labels only to retire it
      expression: >-
        request.operation != "UPDATE" ||
        (variables.labels[?"kruntimes.io/retired"].orValue("") == "true" &&
        variables.old_labels.all(key, key in variables.labels) &&
        variables.labels.all(key, key == "kruntimes.io/retired" ||
        (key in variables.old_labels && variables.labels[key] == variables.old_labels[key])))
    - message: the guard may change a Pod's annotations only to retire it
      expression: >-
        request.operation != "UPDATE" ||
        (variables.annotations[?"kruntimes.io/unschedulable"].orValue("") == "true" &&
        variables.old_annotations.all(key, key in variables.annotations ||
        key in ["kruntimes.io/drained-by", "kruntimes.io/drained-by-scale"]) &&
        variables.annotations.all(key, key in ["kruntimes.io/unschedulable", "kruntimes.io/retired-at"] ||
        (key in variables.old_annotations && variables.annotations[key] == variables.old_annotations[key])))
    - message: the guard may change a Pod's owners only to make its Runtime the controller
      expression: >-
        request.operation != "UPDATE" || variables.ownerReferences == variables.old_ownerReferences ||
        (variables.ownerReferences.exists(one, one.?controller.orValue(false) && one.apiVersion.startsWith("kruntimes.io/") &&
        one.kind == "Runtime" && one.name == variables.old_labels[?"runtime"].orValue("")) &&
        variables.ownerReferences.all(one, one.?controller.orValue(false) || one in variables.old_ownerReferences) &&
        variables.old_ownerReferences.all(old, old.?controller.orValue(false) ||
        variables.ownerReferences.exists(one, one.uid == old.uid)))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name | quote }}
  labels:
    {{- include "kruntimes-scheduler.guardLabels" . | nindent 4 }}
spec:
  policyName: {{ $name | quote }}
  validationActions: [Deny]
{{- end }}
