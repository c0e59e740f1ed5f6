# Two tenants want more than eight slots can give, and one Run needs a whole Pod.
apiVersion: kruntimes.io/scenario/v1
fleet:
  - pods: 2
    capacity: {runs: 4, cpu: 8}
streams:
  - name: test
    bursts: {runs: 1, every: 400ms}
    until: 2m
    labels: {tenant: ci}
    requests: {cpu: 1}
    duration: 2s
    timeout: 5s
  - name: analysis
    bursts: {runs: 1, every: 2s}
    until: 2m
    labels: {tenant: research}
    requests: {cpu: 1}
    duration: 25s
    timeout: 30s
  - name: training
    bursts: {runs: 1}
    from: 5s
    labels: {tenant: research}
    requests: {cpu: 8}
    duration: 10s
    timeout: 30s
