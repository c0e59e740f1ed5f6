apiVersion: kruntimes.io/config/v1
kind: SchedulerConfiguration
plugins:
  disabled:
  - '*'
  enabled:
  - name: RuntimePodAvailability
  - name: RunAffinity
  - name: WorkspacePlacement
  - name: PreferredRunAffinity
    weight: 1
  - name: LeastLoaded
    weight: 1
  - name: Frozen
    weight: 7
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
    - name: PreferredRunAffinity
      weight: 1
    - name: Frozen
      weight: 1
heartbeatStalenessSeconds: 15
backoff:
  initialSeconds: 2
  maxSeconds: 60
sweepIntervalSeconds: 30
allowNoCapacityFilter: false
requestsInFlight: 32
events:
  afterSeconds: 60
  repeatSeconds: 1800
  perSecond: 5
  placements: false
metricsRuntimeLabel: false
