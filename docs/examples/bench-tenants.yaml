# For `kruntimes bench engine`: both plugins for Runs that compete, with the bench's cohorts as tenants.
apiVersion: kruntimes.io/config/v1
kind: SchedulerConfiguration
plugins:
  enabled:
  - name: Backfill
    arguments: {afterSeconds: 0}
  - name: FairShare
    arguments: {tenantLabel: kruntimes.io/bench-cohort}
