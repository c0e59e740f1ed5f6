# Every value, with its default. values.schema.json checks them, and README.md lists them.

# Another name for the chart in the names of the objects.
nameOverride: ""
# The whole name of the objects, instead of one made from the release, the chart and `-host`.
fullnameOverride: ""
# Labels of every object, also of the Pods.
commonLabels: {}
# More objects to install, each an object or its text; templates in them see the values of the chart.
extraObjects: []

image:
  # Where the image is. No image is published: build one from deploy/Dockerfile, push it, and name it here. The chart refuses
  # this placeholder.
  repository: registry.example.com/kruntimes-scheduler
  # Its tag, which may end in a digest, as in `v1@sha256:...`. Empty: the chart's appVersion.
  tag: ""
  # Its digest, `sha256:...`, unless the tag has one; the kubelet then pulls exactly that image.
  digest: ""
  # When the kubelet pulls it.
  pullPolicy: IfNotPresent
# Secrets to pull it with, as `[{name: ...}]`.
imagePullSecrets: []

# How many replicas there are; one decides, the others stand by and know the cluster's state. More than one need the election.
replicas: 2
leaderElection:
  # Whether a Lease chooses the replica that decides. Without the election a second scheduler would decide as well.
  enabled: true
  # How long the Lease must stay unchanged before another replica takes it.
  leaseDuration: 15s
  # How long a leader writes after its last successful renewal; at least 2 s shorter than the lease duration, and longer than 1.2
  # retry periods.
  renewDeadline: 10s
  # How often a leader renews the Lease.
  retryPeriod: 2s

# Annotations of the Deployment.
deploymentAnnotations: {}
# How many former versions of the Pods Kubernetes keeps for `kubectl rollout undo`.
revisionHistoryLimit: 10

# Whether to decide beside another scheduler and write nothing: one replica, without an election and without rights to write.
dryRun: false
# Place Runs in these namespaces only, with a Role in each instead of the ClusterRole. Empty: in all namespaces.
namespaces: []
# Whether an upgrade may empty `namespaces`, so that the release takes over the whole cluster. Not together with `namespaces`.
allNamespaces: false
# Whether the chart may create cluster-scoped objects. With false it creates none, so the release has no admission policy and no guard,
# and needs `namespaces`.
clusterScoped: true
# The configuration of the scheduler, as docs/operate/configure.md describes it; a change restarts the Pods.
config: {}
log:
  # Format of the log lines: json or text.
  format: json
  # 0: what an operator needs to know, 1: each decision, 2: each request.
  verbosity: 0
# More arguments for `kruntimes scheduler`.
extraArgs: []
# More environment variables of the scheduler, as core/v1 EnvVar: for example a proxy, or what a plugin reads.
env: []
# More volumes of the Pods, as core/v1 Volume: for example a Secret that a plugin reads.
extraVolumes: []
# Where the scheduler finds these volumes, as core/v1 VolumeMount; its root file system stays read-only.
extraVolumeMounts: []

plugins:
  # Plugins as Python source, each under the name of its file without `.py`, as in `--set-file plugins.files.my_rule=my_rule.py`. A name
  # that begins with `_` is a module that the others may import. With files, the Pods take `config` from their template too.
  files: {}
  # The names of the installed files that an upgrade may drop. It fails if it lacks any other installed file.
  removedFiles: []
  # Packages to install when a Pod starts: the lines of a requirements file in which each package has a hash.
  requirements: ""
  # A volume (core/v1, without its name) with the wheels of those packages. Empty: pip downloads them from an index.
  wheelhouse: {}
  # Environment variables for pip, as core/v1 EnvVar: for example PIP_INDEX_URL, or a proxy.
  env: []
  # A volume (core/v1, without its name) that holds installed packages, such as an image volume. Not with requirements.
  volume: {}

guard:
  # Whether to install the guard, a webhook that delays the deletion of a Runtime Pod until its Runs have ended. Not with dryRun.
  # Unset: on, except in a dry run or with `clusterScoped: false`. You must set it with `rbac.create: false`, to install beside a leader
  # in the same namespace, and to upgrade a release that has no guard.
  enabled: null
  # How long the guard waits for a Pod's Runs, such as `12h`. It then deletes the Pod, which ends them. Empty: no limit.
  timeLimit: ""
  # The port of the webhook in the Pod. The firewalls of managed clusters usually let the control plane reach 10250, the kubelet's port.
  # On EKS Fargate, choose another.
  port: 10250
  # The secret in the webhook's path: 16 to 63 lower-case letters and digits. Empty: the chart makes one, and upgrades keep it.
  pathSecret: ""
  # Whether cert-manager makes and renews the webhook's certificate. Without this or tlsSecret, the chart makes one that is valid for
  # ten years, and upgrades keep it.
  certManager: false
  # The name of your own Secret with `tls.crt` and `tls.key`, for the DNS name `SERVICE.NAMESPACE.svc` of the guard's Service.
  tlsSecret: ""
  # The certificate of the authority that signed the one in tlsSecret, as PEM.
  caBundle: ""

serviceAccount:
  # Whether the chart creates the ServiceAccount.
  create: true
  # Its name. Empty: the name of the objects.
  name: ""
  # Annotations of the ServiceAccount.
  annotations: {}
rbac:
  # Whether the chart gives the ServiceAccounts of the scheduler and the guard their permissions: only those that they use.
  create: true
  # Whether two ClusterRoles add rights on Runs, Runtimes and PersistentWorkspaces to Kubernetes' own roles view, edit and admin. Only
  # where the platform's chart does not decide who may create Runs.
  aggregateClusterRoles: false
  # What plugins watch, as `kruntimes config rbac` prints it: the ServiceAccount may list and watch each `{apiGroup, resource,
  # namespace}`, without a namespace in the whole cluster. Resources of metrics.k8s.io cannot be watched, so it may only list those.
  # A change restarts the Pods.
  pluginWatches: []

metrics:
  # The port of /metrics in the Pod, and of the Service.
  port: 8080
health:
  # The port of /livez and /readyz in the Pod.
  port: 8081
debug:
  # The port of the live page and the debug pages, on the Pod's loopback. kruntimes why, queue and ui reach it by kubectl
  # port-forward; first read Ports in docs/reference/scheduler.md. 0 switches it off; a dry run then takes 8082.
  port: 0
service:
  # Annotations of the Service. The Service is headless, so that Prometheus scrapes each replica.
  annotations: {}
serviceMonitor:
  # Whether to create a ServiceMonitor, which tells the Prometheus Operator to scrape the replicas; needs its CRD.
  enabled: false
  # How often it scrapes.
  interval: 30s
  # How long a scrape may take, at most as long as the interval. Empty: as the Prometheus is configured.
  scrapeTimeout: ""
  # Labels by which a Prometheus finds the ServiceMonitor.
  labels: {}
  # Annotations of the ServiceMonitor.
  annotations: {}
  # Changes of the labels of a target before it is scraped, as RelabelConfig.
  relabelings: []
  # Changes of what was scraped before it is stored, as RelabelConfig.
  metricRelabelings: []
prometheusRule:
  # Whether to create a PrometheusRule with alerts, each with a section in docs/runbooks.md; needs the CRD of the Prometheus Operator. A
  # dry run has none.
  enabled: false
  # Labels by which a Prometheus finds the PrometheusRule.
  labels: {}
  # Label matchers of this release's series, including the guard's. Empty: its namespace, and as job the name of its Service, as a
  # ServiceMonitor gives them.
  matchers: ""
  # Labels that each alert gets, for example to route it.
  alertLabels: {}
  # The address of the page docs/runbooks.md, for the annotation runbook_url. Empty: no such annotation.
  runbookUrl: ""
  # Names of alerts to leave out.
  disabled: []
  # From which age, in seconds, a waiting Run is an alert, by its tier: room or something else can change (now), no Pod or
  # limit is large enough (never), a plugin or a write fails (error).
  oldestWaitingSeconds: {now: 3600, never: 900, error: 300}
dashboard:
  # Whether to create a ConfigMap with the Grafana dashboard, files/dashboard.json.
  enabled: false
  # Labels by which Grafana's sidecar finds the ConfigMap.
  labels: {grafana_dashboard: "1"}
  # Annotations of the ConfigMap, for example the folder of the dashboard.
  annotations: {}

networkPolicy:
  # Whether a NetworkPolicy allows only scrapes into the Pods, and only connections to the API server and DNS out of them.
  enabled: false
  # Who may scrape, as NetworkPolicyPeer. Empty: all Pods and addresses.
  metricsFrom: []
  # The ports of the API server, also those behind its Service.
  apiServerPorts: [443, 6443]
  # The addresses of the API server and its Service, as CIDR. Empty: any address. With Cilium, read docs/reference/scheduler.md first.
  apiServerCIDRs: []
  # Other connections that the scheduler and the guard may open, as NetworkPolicyEgressRule: for example to a package index, or a proxy.
  extraEgress: []

podDisruptionBudget:
  # Whether a PodDisruptionBudget makes a drain of nodes evict the replicas one after the other.
  enabled: true
  # How many replicas a drain may evict at a time, a number or a percentage.
  maxUnavailable: 1
# How replicas spread. Empty: over nodes and zones, if possible; a constraint without a selector gets the chart's selector.
topologySpreadConstraints: []
# The security context of the Pods. The image says which user: a number of its own, so that a cluster may choose another.
podSecurityContext:
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
# The security context of each container: what the level `restricted` of Pod security asks, and a read-only root file system.
containerSecurityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  runAsNonRoot: true
  capabilities: {drop: [ALL]}
  seccompProfile: {type: RuntimeDefault}
# How long a start may take before the liveness probe begins, as core/v1 Probe without the request, which is /livez.
startupProbe: {periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 150}
# When the kubelet restarts a scheduler that is not alive, as core/v1 Probe without the request, which is /livez.
livenessProbe: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
# When a Pod counts as ready, as core/v1 Probe without the request, which is /readyz.
readinessProbe: {periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 3}
# Requests and limits of each container, also in the Pod of `helm test`. The scheduler's memory grows with the number of Runs and Pods:
# docs/operate/sizing.md has the formula.
resources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {memory: 1Gi}
# The PriorityClass of the Pods.
priorityClassName: ""
# Labels of the nodes that Pods may run on.
nodeSelector: {}
# Taints that Pods tolerate.
tolerations: []
# The affinity of the Pods.
affinity: {}
# Annotations of the Pods.
podAnnotations: {}
# More labels of the Pods.
podLabels: {}
# Seconds that a Pod has to finish the requests in flight and to release the Lease.
terminationGracePeriodSeconds: 30

helmTest:
  # Annotations of the Pod of `helm test`, for example to keep it out of a service mesh. It does not get those of the replicas.
  podAnnotations: {}
  # More labels of that Pod. It gets commonLabels, but not the podLabels of the replicas.
  podLabels: {}
