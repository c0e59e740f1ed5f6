# Runtime: a set of warm Pods that Runs are placed on. The scheduler never reads it.
# Only a few fields of the Pod template are checked here; the rest is checked by the API
# server when a Pod is made of it.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: runtimes.kruntimes.io
spec:
  group: kruntimes.io
  scope: Namespaced
  names:
    kind: Runtime
    listKind: RuntimeList
    plural: runtimes
    singular: runtime
    shortNames: [rt]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Image, type: string, jsonPath: ".spec.template.spec.containers[0].image"}
        - {name: Replicas, type: integer, jsonPath: .spec.replicas}
        - {name: Ready, type: integer, jsonPath: .status.readyReplicas}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          description: Runtime keeps a number of equal Pods warm for Runs.
          type: object
          properties:
            apiVersion:
              description: The version of this object's schema.
              type: string
            kind:
              description: The kind of this object.
              type: string
            metadata:
              type: object
            spec:
              type: object
              # Here the platform may grow: what this version does not know is kept.
              x-kubernetes-preserve-unknown-fields: true
              required: [template]
              properties:
                replicas:
                  type: integer
                  format: int32
                  minimum: 1
                  default: 1
                port:
                  description: Where the daemon of a Pod listens.
                  type: integer
                  format: int32
                  minimum: 1
                  default: 9091
                daemonImage:
                  type: string
                  maxLength: 2048
                capacity:
                  description: What each Pod advertises.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    resources:
                      description: Resource name to quantity.
                      type: object
                      additionalProperties:
                        anyOf: [{type: integer}, {type: string}]
                        x-kubernetes-int-or-string: true
                        pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                workspace:
                  description: The volume of workspaces, as a source of a core/v1 volume.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  maxProperties: 1
                artifactStore:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  required: [driver]
                  x-kubernetes-validations:
                    - rule: "has(self.filesystem) == (self.driver == 'filesystem') && has(self.s3) == (self.driver == 's3')"
                      message: the settings must be those of the driver, and no others
                  properties:
                    driver: {type: string, enum: [filesystem, s3]}
                    filesystem:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      required: [volumeClaimName]
                      properties:
                        volumeClaimName: {type: string, minLength: 1}
                    s3:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      required: [bucket]
                      properties:
                        bucket: {type: string, minLength: 1, pattern: "^[^/]+$"}
                        prefix: {type: string, maxLength: 1024}
                        region: {type: string, maxLength: 128}
                        endpoint: {type: string, maxLength: 2048}
                        credentialsSecretName: {type: string, minLength: 1, maxLength: 253}
                        forcePathStyle: {type: boolean}
                        uploadConcurrency: {type: integer, format: int32, minimum: 1}
                        uploadPartSize:
                          description: Bytes; at least 5 MiB.
                          type: integer
                          format: int64
                          minimum: 5242880
                template:
                  description: The Pods' template, as in a Deployment; its first container must be named `runtime`.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  required: [spec]
                  x-kubernetes-validations:
                    - rule: size(self.spec.containers) == 0 || self.spec.containers[0].name == 'runtime'
                      message: the first container must be named runtime
                      fieldPath: .spec.containers
                    - rule: >-
                        size(self.spec.containers) == 0 || (has(self.spec.containers[0].image)
                        && self.spec.containers[0].image != '' && size(self.spec.containers[0].image) <= 2048)
                      message: the first container needs an image of 1 to 2048 characters
                      fieldPath: .spec.containers
                  properties:
                    metadata:
                      description: As on the platform, it can have no fields, not even labels or annotations.
                      type: object
                    spec:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      required: [containers]
                      properties:
                        containers:
                          type: array
                          minItems: 1
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            required: [name]
                            properties:
                              name: {type: string}
                              image: {type: string}
                        ephemeralContainers:
                          description: Runtime Pods cannot begin with ephemeral containers.
                          type: array
                          maxItems: 0
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        restartPolicy:
                          type: string
                          enum: [Always]
                        serviceAccountName:
                          type: string
                          maxLength: 253
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
            status:
              type: object
              x-kubernetes-preserve-unknown-fields: true
              properties:
                readyReplicas:
                  type: integer
                  format: int32
                conditions:
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status, reason, message, lastTransitionTime]
                    properties:
                      type:
                        type: string
                        maxLength: 316
                        pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      status: {type: string, enum: ["True", "False", Unknown]}
                      reason:
                        type: string
                        minLength: 1
                        maxLength: 1024
                        pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      message: {type: string, maxLength: 32768}
                      lastTransitionTime: {type: string, format: date-time}
                      observedGeneration: {type: integer, format: int64, minimum: 0}
