{{- if include "kruntimes-scheduler.guards" . }}
{{- $name := include "kruntimes-scheduler.guardName" . }}
{{- $selector := fromYaml (include "kruntimes-scheduler.guardSelector" .) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "kruntimes-scheduler.guardMetadata" . | nindent 2 }}
  {{- with .Values.deploymentAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  replicas: 2
  {{- if hasKey .Values "revisionHistoryLimit" }}
  revisionHistoryLimit: {{ int .Values.revisionHistoryLimit }}
  {{- end }}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "kruntimes-scheduler.labelsAnd" (list . (merge dict $selector (.Values.podLabels | default dict))) | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ $name | quote }}
      automountServiceAccountToken: true
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      {{- with .Values.podSecurityContext }}
      securityContext:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      containers:
        - name: guard
          image: {{ include "kruntimes-scheduler.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [kruntimes, guard]
          args:
            - --cert-dir=/etc/kruntimes/certificate
            - --path-secret-file=/etc/kruntimes/webhook/path-secret
            - --webhook-bind-address=:{{ include "kruntimes-scheduler.guardPort" . }}
            {{- with (.Values.guard).timeLimit }}
            - --time-limit={{ . }}
            {{- end }}
            {{- with .Values.namespaces }}
            - --namespaces={{ join "," . }}
            {{- end }}
            - --metrics-bind-address=:{{ int .Values.metrics.port }}
            - --health-probe-bind-address=:{{ int .Values.health.port }}
            - --log-format={{ .Values.log.format }}
            - --v={{ int .Values.log.verbosity }}
          ports:
            - {name: webhook, containerPort: {{ include "kruntimes-scheduler.guardPort" . }}}
            - {name: metrics, containerPort: {{ int .Values.metrics.port }}}
            - {name: health, containerPort: {{ int .Values.health.port }}}
          lifecycle:
            # A stopping replica still gets requests until the API servers have seen it leave the Service.
            preStop:
              sleep: {seconds: 5}
          {{- include "kruntimes-scheduler.probes" . | trim | nindent 10 }}
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.containerSecurityContext }}
          securityContext:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          # Without a subPath the kubelet updates these files, so a renewed certificate needs no restart.
          volumeMounts:
            - {name: certificate, mountPath: /etc/kruntimes/certificate, readOnly: true}
            - {name: webhook, mountPath: /etc/kruntimes/webhook, readOnly: true}
      volumes:
        - name: certificate
          secret:
            secretName: {{ include "kruntimes-scheduler.guardProvidedCertificate" . | default $name | quote }}
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
        - name: webhook
          secret:
            secretName: {{ $name | quote }}
            items:
              - {key: path-secret, path: path-secret}
      topologySpreadConstraints:
        {{- include "kruntimes-scheduler.defaultSpread" $selector | trim | nindent 8 }}
      {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" }}
      {{- with get $.Values $field }}
      {{ $field }}:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      {{- /* An anti-affinity that keeps the scheduler's replicas apart would keep the guard off their nodes. */}}
      {{- with (.Values.affinity).nodeAffinity }}
      affinity:
        nodeAffinity:
          {{- toYaml . | nindent 10 }}
      {{- end }}
{{- end }}
