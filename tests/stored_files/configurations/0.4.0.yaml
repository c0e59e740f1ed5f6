apiVersion: kruntimes.io/config/v1
kind: SchedulerConfiguration
plugins:
  disabled:
  - '*'
  enabled:
  - name: RuntimePodAvailability
  - name: RunAffinity
  - name: WorkspacePlacement
    arguments:
      unbound: auto
  - name: PreferredRunAffinity
    weight: 1
  - name: LeastLoaded
    weight: 1
  - name: Frozen
profiles:
- name: batch
  runtimes:
  - sql
  plugins:
    disabled:
    - '*'
    enabled:
    - name: RuntimePodAvailability
    - name: RunAffinity
    - name: WorkspacePlacement
      arguments:
        unbound: auto
    - name: PreferredRunAffinity
      weight: 1
heartbeatStalenessSeconds: 15
backoff:
  initialSeconds: 2
  maxSeconds: 60
sweepIntervalSeconds: 30
allowNoCapacityFilter: false
takeBackStrandedRuns: true
requestsInFlight: 32
events:
  afterSeconds: 60
  repeatSeconds: 1800
  perSecond: 5
  placements: false
metricsRuntimeLabel: false
metricsTenants: []
metricsTenantLabel: tenant
