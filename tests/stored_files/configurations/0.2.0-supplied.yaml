apiVersion: kruntimes.io/config/v1
kind: SchedulerConfiguration
plugins:
  enabled:
  - name: LabelFilter
    arguments:
      rules: [{nodes: kubernetes.io/hostname}]
  - name: Backfill
    arguments: {afterSeconds: 5, maxHolds: 2, giveUpSeconds: 60}
  - name: FairShare
    arguments:
      tenantLabel: tenant
      weights: {ci: 2}
      limits: {research: {cpu: 12}}
