# These manifests have no guard, because they cannot contain its private key.
# A rollout of a Runtime therefore ends its Runs. Install the chart instead, or follow docs/operate/drain.md.
# Refuses a Run with a value that the CRD accepts and the platform cannot read, such as `timeout: 1d`.
# One such Run stops all Runs of its namespace from starting: see "The platform" in docs/limits.md.
# Only new values are checked, so an existing Run can always be corrected, deleted or freed of its finalizers.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: "kruntimes-scheduler-host-readable-runs.kruntimes-system"
  labels:
    app.kubernetes.io/name: "kruntimes-scheduler"
    app.kubernetes.io/instance: "kruntimes-scheduler"
    app.kubernetes.io/version: "0.17.0"
spec:
  # `duration` and `int` fail for a number that is too large, and that must refuse the Run.
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [kruntimes.io], apiVersions: [v1alpha1], resources: [runs], operations: [CREATE, UPDATE]}
  variables:
  # Once a Run has a spec, the CRD lets none of these fields change except for ttlSecondsAfterFinished.
  - {name: hadSpec, expression: "oldObject != null && has(oldObject.spec)"}
  - {name: timeout, expression: "object.?spec.?timeout.orValue('0')"}
  - {name: backoff, expression: "object.?spec.?retryPolicy.?backoff.orValue('0')"}
  - {name: ttl, expression: "object.?spec.?ttlSecondsAfterFinished.orValue(0)"}
  # Go accepts both the micro sign and the Greek letter mu.
  - {name: durationPattern, expression: "'^[-+]?(0|(([0-9]+[.]?[0-9]*|[.][0-9]+)(ns|[u\u00b5\u03bc]s|ms|s|m|h))+)$'"}
  - name: requests
    expression: >-
      object.?spec.?resources.?requests.orValue({}).map(name, string(object.spec.resources.requests[name]))
  - name: divisors
    expression: >-
      object.?spec.?env.orValue([]).map(entry, string(entry.?valueFrom.?resourceFieldRef.?divisor.orValue('1')))
  validations:
  - expression: >-
      variables.hadSpec || (variables.timeout.matches(variables.durationPattern) && string(duration(variables.timeout)) != '')
    message: "the platform cannot read spec.timeout: write it with the units h, m, s or ms, as in 24h0m0s or 1m30s"
  - expression: >-
      variables.hadSpec || (variables.backoff.matches(variables.durationPattern) && string(duration(variables.backoff)) != '')
    message: "the platform cannot read spec.retryPolicy.backoff: write it with the units h, m, s or ms, as in 30s"
  - expression: >-
      variables.hadSpec || object.?spec.?mode.?function.?idleTimeoutSeconds.orValue(0) <= 2147483647
    message: "the platform cannot read spec.mode.function.idleTimeoutSeconds: write at most 2147483647 seconds"
  - expression: >-
      variables.ttl <= 2147483647 || (variables.hadSpec && variables.ttl == oldObject.spec.?ttlSecondsAfterFinished.orValue(0))
    message: "the platform cannot read spec.ttlSecondsAfterFinished: write at most 2147483647 seconds"
  # The CRD checks all of a quantity except for its exponent. `isQuantity` would make the API server compute the power.
  - expression: >-
      variables.hadSpec || (variables.requests + variables.divisors).map(text, text.find('[eE][-+.0-9]+$')).all(exponent,
      exponent == '' || (!exponent.contains('.') && string(int(exponent.substring(1))) != ''))
    message: "the platform cannot read a quantity in spec.resources.requests or spec.env: write a whole exponent, as in '2e3'"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: "kruntimes-scheduler-host-readable-runs.kruntimes-system"
  labels:
    app.kubernetes.io/name: "kruntimes-scheduler"
    app.kubernetes.io/instance: "kruntimes-scheduler"
    app.kubernetes.io/version: "0.17.0"
spec:
  policyName: "kruntimes-scheduler-host-readable-runs.kruntimes-system"
  validationActions: [Deny]
