# The scheduler gets seats of its own, so that other ServiceAccounts that load the API server do not delay binds, and the
# scheduler does not delay them. The subjects have the names of the chart and the manifests; change them if yours differ.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata:
  name: kruntimes-scheduler
spec:
  type: Limited
  limited:
    # The built-in levels have 245 shares in all, so 30 are about a tenth of the seats of the server.
    nominalConcurrencyShares: 30
    # Other levels may use half of the seats while the scheduler does not.
    lendablePercent: 50
    limitResponse:
      type: Queue
      queuing:
        # There is one flow: the requests of the replica that decides.
        queues: 1
        handSize: 1
        # More than `requestsInFlight` and the watches, so the API server never refuses a request.
        queueLengthLimit: 500
---
# A leader that cannot renew its Lease stops writing, so renewals must not wait behind binds.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: kruntimes-scheduler-leases
spec:
  matchingPrecedence: 700
  priorityLevelConfiguration:
    name: leader-election
  rules:
  - subjects:
    - kind: ServiceAccount
      serviceAccount: {namespace: kruntimes-system, name: kruntimes-scheduler-host}
    resourceRules:
    - apiGroups: [coordination.k8s.io]
      resources: [leases]
      verbs: ["*"]
      namespaces: ["*"]
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: kruntimes-scheduler
spec:
  matchingPrecedence: 710
  priorityLevelConfiguration:
    name: kruntimes-scheduler
  rules:
  - subjects:
    - kind: ServiceAccount
      serviceAccount: {namespace: kruntimes-system, name: kruntimes-scheduler-host}
    resourceRules:
    - apiGroups: ["*"]
      resources: ["*"]
      verbs: ["*"]
      namespaces: ["*"]
      clusterScope: true
    # Requests at the start, which check that an API server answers.
    nonResourceRules:
    - nonResourceURLs: ["*"]
      verbs: ["*"]
