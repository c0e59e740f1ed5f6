# Two tenants share four Pods for ten minutes. The batches of one fill the Pods, and the other's Runs wait.
apiVersion: kruntimes.io/scenario/v1
fleet:
  - pods: 4
    capacity: {runs: 4, cpu: 8}
streams:
  - name: request
    poisson: {perSecond: 1.5}
    until: 10m
    labels: {tenant: shop}
    requests: {cpu: 1}
    duration: {exponential: 3s}
  - name: batch
    bursts: {runs: 60, every: 2m}
    until: 10m
    labels: {tenant: research}
    requests: {cpu: 2}
    duration: 5s-15s
  - name: training
    poisson: {perSecond: 0.05}
    until: 10m
    labels: {tenant: research}
    requests: {cpu: 6}
    duration: 10s-30s
