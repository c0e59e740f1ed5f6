# Only who may `use` a tenant or a priority, by RBAC, may write it into the labels of a Run.
# The steps of a WorkflowRun and the Runs of `krt run` have no label `tenant`, so this policy refuses them.
# First bind the role `no-tenant` from docs/operate/competing-runs.md, which lets them through.
# If you choose other labels with `tenantLabel` or `priorityLabel`, or another `urgentFrom`, change `variables` too.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kruntimes-tenant-labels
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    # Not runs/status: a write of the status cannot change labels.
    - {apiGroups: [kruntimes.io], apiVersions: ["*"], resources: [runs], operations: [CREATE, UPDATE]}
  variables:
  - {name: tenant, expression: "object.metadata.?labels.?tenant.orValue('')"}
  - {name: priority, expression: "object.metadata.?labels.?priority.orValue('')"}
  - {name: urgentFrom, expression: "10.0"}
  - {name: urgent, expression: "string(variables.priority).matches('^[0-9]+$') && double(variables.priority) >= variables.urgentFrom"}
  - {name: oldTenant, expression: "oldObject == null ? variables.tenant : oldObject.metadata.?labels.?tenant.orValue('')"}
  - {name: oldPriority, expression: "oldObject == null ? '' : oldObject.metadata.?labels.?priority.orValue('')"}
  validations:
  # A tenant's quota covers all namespaces. So this check names no namespace, and a RoleBinding does not pass it.
  - expression: >-
      (oldObject != null && variables.tenant == variables.oldTenant && variables.priority == variables.oldPriority)
      || [string(variables.tenant), string(variables.oldTenant)].all(name,
      authorizer.group('kruntimes.io').resource('tenants').name(name).check('use').allowed())
    message: the label tenant must name a tenant that you may use, before and after a change of tenant or priority
    reason: Forbidden
  # An urgent Run goes before the Runs of other namespaces. So the check of its priority names no namespace either.
  - expression: >-
      variables.priority == '' || variables.priority == variables.oldPriority ||
      authorizer.group('kruntimes.io').resource('priorities').namespace(variables.urgent ? '' : request.namespace)
      .name(variables.priority).check('use').allowed()
    message: the label priority must name a priority that you may use
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kruntimes-tenant-labels
spec:
  policyName: kruntimes-tenant-labels
  validationActions: [Deny]
  # This covers all namespaces. To exempt one that the scheduler does not serve, select by `kubernetes.io/metadata.name`
  # in `matchResources.namespaceSelector`. The owner of a namespace may be able to change its other labels.
