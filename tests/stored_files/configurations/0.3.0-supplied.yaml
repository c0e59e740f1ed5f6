apiVersion: kruntimes.io/config/v1
kind: SchedulerConfiguration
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
  - name: FairQueue
    arguments: {maxPriority: 2, agingSeconds: 30}
  - name: FairShare
    arguments:
      weights: {ci: 2}
      limits: {research: {cpu: 12}}
