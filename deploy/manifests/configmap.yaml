apiVersion: v1
kind: ConfigMap
metadata:
  name: "kruntimes-scheduler-host"
  namespace: "kruntimes-system"
  labels:
    app.kubernetes.io/name: "kruntimes-scheduler"
    app.kubernetes.io/instance: "kruntimes-scheduler"
    app.kubernetes.io/version: "0.15.6"
data:
  config.yaml: |
    apiVersion: kruntimes.io/config/v1
    kind: SchedulerConfiguration
