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
  - name: Quota
    arguments:
      limits:
        licence:
          matlab:
            runs: 5
        tenant:
          '*':
            gpu: 4
          ml:
            gpu: 8
profiles:
- name: packing
  runtimes:
  - gpu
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
      weight: 101
    - name: LeastLoaded
      weight: 1
    - name: MostLoaded
      weight: 101
      arguments:
        resources: {}
    - name: Quota
      arguments:
        limits:
          licence:
            matlab:
              runs: 5
          tenant:
            '*':
              gpu: 4
            ml:
              gpu: 8
heartbeatStalenessSeconds: 15
backoff:
  initialSeconds: 1
  maxSeconds: 60
sweepIntervalSeconds: 30
allowNoCapacityFilter: false
takeBackStrandedRuns: true
pauseFailingPods: true
requestsInFlight: 32
events:
  afterSeconds: 60
  repeatSeconds: 1800
  perSecond: 5
  placements: false
metricsRuntimeLabel: false
metricsTenants: []
metricsTenantLabel: tenant
