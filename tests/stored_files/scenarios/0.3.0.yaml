apiVersion: kruntimes.io/scenario/v1
seed: 3
startLatency: 200ms
fleet:
  - pods: 2
    capacity: {runs: 4, cpu: 8}
    nodes: [a, b]
objects: nodes.yaml
streams:
  - name: test
    bursts: {runs: 1, every: 400ms}
    until: 20s
    labels: {tenant: ci, priority: "1"}
    requests: {cpu: 1}
    duration: 2s
    timeout: 5s
  - name: analysis
    poisson: {perSecond: 0.5}
    until: 20s
    labels: {tenant: research}
    requests: {cpu: 2}
    duration: 1s-5s
  - name: training
    bursts: {runs: 1}
    from: 5s
    labels: {tenant: research}
    requests: {cpu: 8}
    duration: 10s
