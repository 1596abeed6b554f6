# See docs/operate/kubernetes.md.

# Number of nodes. Three survive one failure, five survive two. Changing it restarts no pod.
replicaCount: 3
# Permits a change of replicaCount that stops half of the pods or more. Remove those members first.
allowMajorityLoss: false

# No image is published. Build deploy/docker/Dockerfile and push it to your registry.
image:
  repository: warren
  tag: latest
  digest: ""  # sha256:…; replaces the tag
  pullPolicy: IfNotPresent
imagePullSecrets: []

nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local

# The administrator. Without a password or a Secret, the chart generates a password. The cluster
# never returns to a password that it has replaced.
auth:
  username: warren
  password: ""
  existingSecret: ""
  existingSecretKey: password

# TLS for clients. Without a Secret, the chart generates a certificate for the services' names.
tls:
  enabled: true
  # Refuse clients that do not use TLS.
  required: false
  # A Secret with tls.crt and tls.key, which is mounted at /etc/warren/tls.
  existingSecret: ""
  # For the command line in the pods and the ServiceMonitor: the key of the Secret that holds the
  # CA ("" for a public CA), and a name in the certificate if it does not cover the pods' names.
  caKey: ca.crt
  serverName: ""
  # A ConfigMap that holds caKey in place of the Secret. It is mounted at /etc/warren/tls-ca.
  caConfigMap: ""

# MQTT, also over WebSocket: on port 1883 unless tls.required, and on port 8883 with tls.enabled.
mqtt:
  enabled: false

# STOMP, also over WebSocket: on port 61613 unless tls.required, and on port 61614 with tls.enabled.
stomp:
  enabled: false

# The stream protocol: on port 5552 unless tls.required, and on port 5551 with tls.enabled. For clients
# outside the Kubernetes cluster, set settings.advertise-stream or settings.advertise-streams.
stream:
  enabled: false

# Mutual TLS and encrypted gossip between nodes. The chart generates what is not given.
clusterTLS:
  # A Secret with tls.crt, tls.key and ca.crt. Its CA must issue certificates to nobody else.
  existingSecret: ""
  # A ConfigMap with the trusted CAs, in place of the Secret's, which a renewal may replace.
  caConfigMap: ""
  # The key of the CAs in that ConfigMap, or else in the Secret.
  caKey: ca.crt
  # A Secret with gossip.keys.
  existingGossipSecret: ""

# Users, queues, policies and other definitions to load at startup, in RabbitMQ's format.
definitions:
  # YAML, or JSON text: --set-file definitions.inline=definitions.json
  inline:
  existingSecret: ""
  existingSecretKey: definitions.json

# Settings of warren serve by flag name, such as "log-level: debug". See docs/reference/configuration.md.
# The chart passes passwords and tokens among them through a Secret.
settings: {}

# A Secret with the password of the LDAP service account, in place of settings.ldap-bind-password.
ldap:
  existingSecret: ""
  existingSecretKey: password

resources:
  requests:
    cpu: 500m
    memory: 1Gi
  limits:
    memory: 1Gi
# --memory as a percentage of the memory limit, or of the request if there is no limit. The rest is
# left for the page cache.
memoryPercent: 60

# Kubernetes does not let an upgrade change these.
persistence:
  # If false, a node's data is deleted with its pod.
  enabled: true
  size: 10Gi
  storageClass: ""  # "" is the default class; "-" is no class
  accessMode: ReadWriteOnce

# The service for clients.
service:
  type: ClusterIP
  # Some of amqp, amqps, http, native, mqtt, mqtts, stomp, stomps, stream and streams.
  # Empty publishes all that are open.
  ports: []
  # For NodePort and LoadBalancer: Cluster (the default), or Local to keep clients' addresses.
  externalTrafficPolicy: ""
  annotations: {}
  loadBalancerSourceRanges: []
  # Also send new connections to nodes that are not ready.
  publishNotReadyAddresses: false

# Only this release's pods may reach the Raft and gossip ports.
networkPolicy:
  enabled: true
  # NetworkPolicy peers that may reach the client ports and the metrics port. Empty allows everyone.
  clientsFrom: []

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# Scrapes port 15692, which only the headless service has. Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 30s
  # The login of a user with the monitoring tag, if the setting status-access is login.
  basicAuth: {}
  labels: {}

# The alerts in files/alerts.yml, for this release's cluster. Needs serviceMonitor.
prometheusRule:
  enabled: false
  # Names of alerts to leave out.
  omit: []
  labels: {}

# A ConfigMap with files/dashboard.json, for Grafana's dashboard sidecar. The dashboard shows every
# cluster, so enable it in one release only.
grafanaDashboard:
  enabled: false
  labels:
    grafana_dashboard: "1"

# Whether pods run on different hosts: preferred, required or none. Use required in production.
antiAffinity: preferred
# A podAntiAffinity here replaces antiAffinity.
affinity: {}
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""

# Allows an hour for loading a large state.
startupProbe:
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 1800
livenessProbe:
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
# An election or a disk stall of less than 15 s leaves a pod in the service.
readinessProbe:
  periodSeconds: 5
  timeoutSeconds: 4
  failureThreshold: 4
# How long a deleted pod keeps serving while the service stops sending it new connections. Pods that
# are deleted together also need this time to notice each other.
preStopSeconds: 5
# How much longer a deleted pod keeps running if the majority needs it. 0 turns that off, and before
# Kubernetes 1.30 also preStopSeconds.
quorumWaitSeconds: 600
# The time to stop after that. Must exceed the setting close-within.
terminationGracePeriodSeconds: 30

# These meet the restricted Pod Security Standard. fsGroup gives access to the volume and Secrets.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

serviceAccountName: ""
podAnnotations: {}
podLabels: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# Runs an archiver in its own pod. See docs/operate/backup.md. The default of
# settings.log-retention-bytes is then a tenth of persistence.size.
archive:
  to: ""  # such as s3://BUCKET/PREFIX; empty runs none
  # Public keys from warren archive keygen. Without one, set noEncryption.
  encryptTo: []
  noEncryption: false
  # A Secret with variables such as AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_ENDPOINT_URL.
  existingSecret: ""
  # Further flags of warren archive run, such as --keep=72h or --s3-credentials=iam.
  flags: []
  serviceAccountName: ""
  # The volume for one backup and for the log that awaits its upload.
  size: 10Gi
  resources:
    requests: {cpu: 100m, memory: 256Mi}
  extraVolumes: []
  extraVolumeMounts: []

# Stops all pods and keeps their volumes.
stopped: false
# Runs warren recover on one volume of a stopped cluster.
recover:
  claim: ""  # such as data-warren-0
  # If false, the job only reports what may be lost.
  confirm: false
