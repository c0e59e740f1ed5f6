# Half an hour at a company with twelve teams in three namespaces. Each namespace has its own Pods.
apiVersion: kruntimes.io/scenario/v1
fleet:
  - {namespace: research, pods: 4, capacity: {runs: 4, gpu: 4}}
  - {namespace: product, pods: 4, capacity: {runs: 4, gpu: 4}}
  - {namespace: services, pods: 2, capacity: {runs: 4, cpu: 8}}
streams:
  # Four teams train on GPUs. Two of them do so in both namespaces.
  - {name: ml-research, namespace: research, labels: {tenant: ml}, requests: {gpu: 2}, bursts: {runs: 12}, duration: 5m, timeout: 6m}
  - {name: ml-product, namespace: product, labels: {tenant: ml}, requests: {gpu: 2}, bursts: {runs: 12}, duration: 5m, timeout: 6m}
  - {name: vision-research, namespace: research, labels: {tenant: vision}, requests: {gpu: 1}, bursts: {runs: 12}, duration: 3m, timeout: 4m}
  - {name: vision-product, namespace: product, labels: {tenant: vision}, requests: {gpu: 1}, bursts: {runs: 12}, duration: 3m, timeout: 4m}
  - {name: speech, namespace: research, labels: {tenant: speech}, requests: {gpu: 1}, bursts: {runs: 1, every: 2m}, until: 30m, duration: 1m, timeout: 2m}
  - {name: search, namespace: product, labels: {tenant: search}, requests: {gpu: 1}, bursts: {runs: 1, every: 2m}, until: 30m, duration: 1m, timeout: 2m}

  # The steps of workflows have no tenant.
  - {name: steps, namespace: product, requests: {gpu: 1}, bursts: {runs: 4}, from: 15m, duration: 1m, timeout: 2m}

  # Four teams share the seats of a MATLAB licence.
  - {name: physics, namespace: research, labels: {tenant: physics, licence: matlab}, bursts: {runs: 6, every: 10m}, until: 30m, duration: 1m, timeout: 2m}
  - {name: optics, namespace: research, labels: {tenant: optics, licence: matlab}, bursts: {runs: 6, every: 10m}, until: 30m, duration: 1m, timeout: 2m}
  - {name: controls, namespace: product, labels: {tenant: controls, licence: matlab}, bursts: {runs: 6, every: 10m}, until: 30m, duration: 1m, timeout: 2m}
  - {name: radio, namespace: product, labels: {tenant: radio, licence: matlab}, bursts: {runs: 6, every: 10m}, until: 30m, duration: 1m, timeout: 2m}

  # Four teams want more than eight slots can give, and one Run needs a whole Pod. The deploys of `web` are urgent.
  - {name: ci, namespace: services, labels: {tenant: ci}, requests: {cpu: 1}, bursts: {runs: 1, every: 4s}, until: 30m, duration: 5s, timeout: 10s}
  - {name: web, namespace: services, labels: {tenant: web, priority: "10"}, requests: {cpu: 1}, bursts: {runs: 1, every: 20s}, until: 30m, duration: 10s, timeout: 20s}
  - {name: data, namespace: services, labels: {tenant: data}, requests: {cpu: 1}, bursts: {runs: 1, every: 5s}, until: 30m, duration: 40s, timeout: 1m}
  - {name: finance, namespace: services, labels: {tenant: finance}, requests: {cpu: 8}, bursts: {runs: 1}, from: 1m, duration: 30s, timeout: 1m}
