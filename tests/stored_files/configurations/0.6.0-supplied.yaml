apiVersion: kruntimes.io/config/v1
kind: SchedulerConfiguration
metricsTenants: [ci, research]
metricsTenantLabel: tenant
plugins:
  disabled: [LeastLoaded]
  enabled:
  - name: WorkspacePlacement
    arguments: {unbound: auto}
  - name: LabelFilter
    arguments:
      rules: [{nodes: kubernetes.io/hostname}]
  - name: MostLoaded
    arguments:
      resources: {cpu: 2}
  - name: Backfill
    arguments: {afterSeconds: 5, maxHolds: 2, giveUpSeconds: 60}
  - name: PrioritySort
    arguments: {priorityLabel: priority}
  - name: FairShare
    arguments:
      weights: {ci: 2}
      resources: [cpu]
      limits: {research: {cpu: 12}}
