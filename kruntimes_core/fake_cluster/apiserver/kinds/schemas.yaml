# What the built-in kinds look like, so far as this system uses them: field names and types, no rules.
# A field without a type takes anything. A default of null stands for a time that Go writes as null when it
# is not set.
anything: &anything {}
text: &text {type: string}
integer32: &integer32 {type: integer, format: int32}
integer64: &integer64 {type: integer, format: int64}
flag: &flag {type: boolean}
time: &time {type: string, format: date-time}
time_or_null: &time_or_null {type: string, format: date-time, nullable: true, default: null}
micro_time: &micro_time {type: string, format: micro-time}
micro_time_or_null: &micro_time_or_null {type: string, format: micro-time, nullable: true, default: null}
texts: &texts {type: object, additionalProperties: *text}
list: &list {type: array, items: *anything}

reference: &reference
  type: object
  properties:
    {kind: *text, namespace: *text, name: *text, uid: *text, apiVersion: *text, resourceVersion: *text, fieldPath: *text}

condition: &condition
  type: object
  properties:
    type: *text
    observedGeneration: *integer64
    status: *text
    lastProbeTime: *time_or_null
    lastTransitionTime: *time_or_null
    reason: *text
    message: *text

container_statuses: &container_statuses
  type: array
  items:
    type: object
    x-kubernetes-preserve-unknown-fields: true
    properties:
      name: {type: string, default: ""}
      state: {type: object, x-kubernetes-preserve-unknown-fields: true, default: {}}
      lastState: {type: object, x-kubernetes-preserve-unknown-fields: true, default: {}}
      ready: {type: boolean, default: false}
      restartCount: {type: integer, format: int32, default: 0}
      image: {type: string, default: ""}
      imageID: {type: string, default: ""}

container: &container
  type: object
  properties:
    name: *text
    image: *text
    command: {type: array, items: *text}
    args: {type: array, items: *text}
    workingDir: *text
    ports: *list
    envFrom: *list
    env: *list
    resources: {type: object, x-kubernetes-preserve-unknown-fields: true, default: {}}
    resizePolicy: *list
    restartPolicy: *text
    restartPolicyRules: *list
    volumeMounts: *list
    volumeDevices: *list
    livenessProbe: *anything
    readinessProbe: *anything
    startupProbe: *anything
    lifecycle: *anything
    terminationMessagePath: {type: string, default: /dev/termination-log}
    terminationMessagePolicy: {type: string, default: File}
    imagePullPolicy: *text
    securityContext: *anything
    stdin: *flag
    stdinOnce: *flag
    tty: *flag

Pod:
  type: object
  properties:
    apiVersion: *text
    kind: *text
    metadata: *anything
    spec:
      type: object
      default: {}
      properties:
        volumes: *list
        initContainers: {type: array, items: *container}
        containers: {type: array, items: *container}
        ephemeralContainers: *list
        restartPolicy: {type: string, default: Always}
        terminationGracePeriodSeconds: {type: integer, format: int64, default: 30}
        activeDeadlineSeconds: *integer64
        dnsPolicy: {type: string, default: ClusterFirst}
        nodeSelector: *texts
        serviceAccountName: *text
        serviceAccount: *text
        automountServiceAccountToken: *flag
        nodeName: *text
        hostNetwork: *flag
        hostPID: *flag
        hostIPC: *flag
        shareProcessNamespace: *flag
        securityContext: {type: object, x-kubernetes-preserve-unknown-fields: true, default: {}}
        imagePullSecrets: *list
        hostname: *text
        subdomain: *text
        affinity: *anything
        schedulerName: {type: string, default: default-scheduler}
        tolerations: *list
        hostAliases: *list
        priorityClassName: *text
        priority: {type: integer, format: int32, default: 0}
        dnsConfig: *anything
        readinessGates: *list
        runtimeClassName: *text
        enableServiceLinks: {type: boolean, default: true}
        preemptionPolicy: {type: string, default: PreemptLowerPriority}
        overhead: *anything
        topologySpreadConstraints: *list
        setHostnameAsFQDN: *flag
        os: *anything
        hostUsers: *flag
        schedulingGates: *list
        resourceClaims: *list
        resources: *anything
        hostnameOverride: *text
        schedulingGroup: *anything
        evictionResponders: *list
    status:
      type: object
      properties:
        observedGeneration: *integer64
        phase: *text
        conditions: {type: array, items: *condition}
        message: *text
        reason: *text
        nominatedNodeName: *text
        hostIP: *text
        hostIPs: *list
        podIP: *text
        podIPs: *list
        startTime: *time
        initContainerStatuses: *container_statuses
        containerStatuses: *container_statuses
        qosClass: *text
        ephemeralContainerStatuses: *container_statuses
        resize: *text
        resourceClaimStatuses: *list
        extendedResourceClaimStatus: *anything
        allocatedResources: *anything
        resources: *anything
        nodeAllocatableResourceClaimStatuses: *list
        volumeHealth: *list

Namespace:
  type: object
  properties:
    apiVersion: *text
    kind: *text
    metadata: *anything
    spec:
      type: object
      default: {}
      properties:
        finalizers: {type: array, items: *text}
    status:
      type: object
      default: {}
      properties:
        phase: *text
        conditions: *list

ConfigMap:
  type: object
  properties:
    {apiVersion: *text, kind: *text, metadata: *anything, immutable: *flag, data: *texts, binaryData: *texts}

text_or_empty: &text_or_empty {type: string, default: ""}

Node:
  type: object
  properties:
    apiVersion: *text
    kind: *text
    metadata: *anything
    spec:
      type: object
      default: {}
      properties:
        podCIDR: *text
        podCIDRs: {type: array, items: *text}
        providerID: *text
        unschedulable: *flag
        taints:
          type: array
          items: {type: object, properties: {key: *text, value: *text, effect: *text, timeAdded: *time}}
        configSource: *anything
        externalID: *text
    status:
      type: object
      default: {}
      x-kubernetes-preserve-unknown-fields: true
      properties:
        conditions:
          type: array
          items:
            type: object
            properties:
              type: *text
              status: *text
              lastHeartbeatTime: *time_or_null
              lastTransitionTime: *time_or_null
              reason: *text
              message: *text
        addresses: {type: array, items: {type: object, properties: {type: *text, address: *text}}}
        daemonEndpoints:
          type: object
          default: {}
          properties:
            kubeletEndpoint: {type: object, default: {}, properties: {Port: {type: integer, default: 0}}}
        nodeInfo:
          type: object
          default: {}
          x-kubernetes-preserve-unknown-fields: true
          properties:
            machineID: *text_or_empty
            systemUUID: *text_or_empty
            bootID: *text_or_empty
            kernelVersion: *text_or_empty
            osImage: *text_or_empty
            containerRuntimeVersion: *text_or_empty
            kubeletVersion: *text_or_empty
            kubeProxyVersion: *text_or_empty
            operatingSystem: *text_or_empty
            architecture: *text_or_empty

Lease:
  type: object
  properties:
    apiVersion: *text
    kind: *text
    metadata: *anything
    spec:
      type: object
      default: {}
      properties:
        holderIdentity: *text
        leaseDurationSeconds: *integer32
        acquireTime: *micro_time
        renewTime: *micro_time
        leaseTransitions: *integer32
        strategy: *text
        preferredHolder: *text

series: &series
  type: object
  properties:
    count: *integer32
    lastObservedTime: *micro_time_or_null

source: &source
  type: object
  default: {}
  properties: {component: *text, host: *text}

Event:
  type: object
  properties:
    apiVersion: *text
    kind: *text
    metadata: *anything
    involvedObject: {<<: *reference, default: {}}
    reason: *text
    message: *text
    source: *source
    firstTimestamp: *time_or_null
    lastTimestamp: *time_or_null
    count: *integer32
    type: *text
    eventTime: *micro_time_or_null
    series: *series
    action: *text
    related: *reference
    reportingComponent: {type: string, default: ""}
    reportingInstance: {type: string, default: ""}

NewEvent:
  type: object
  properties:
    apiVersion: *text
    kind: *text
    metadata: *anything
    eventTime: *micro_time_or_null
    series: *series
    reportingController: *text
    reportingInstance: *text
    action: *text
    reason: *text
    regarding: {<<: *reference, default: {}}
    related: *reference
    note: *text
    type: *text
    deprecatedSource: *source
    deprecatedFirstTimestamp: *time_or_null
    deprecatedLastTimestamp: *time_or_null
    deprecatedCount: *integer32
