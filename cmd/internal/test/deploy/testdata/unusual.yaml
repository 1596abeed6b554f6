replicaCount: 1
auth:
  username: $(WARREN_NODE_ID)$$
  password: " p@ss: \"$(x)\" 'y' \\n #ü {{"
tls: {enabled: false}
persistence: {enabled: false}
antiAffinity: none
networkPolicy: {enabled: false}
podDisruptionBudget: {enabled: false}
podLabels: {cost-centre: 12000000, billed: true}
podAnnotations: {prometheus.io/port: 15672}
nodeSelector: {spot: false}
podSecurityContext: {runAsUser: 1000680000, runAsGroup: 0, fsGroup: 1000680000}
settings:
  cluster-tls: off
  index-memory-messages: 2000000
  SNAPSHOT_RATE: 0
  loopback-users: [guest, local]
definitions:
  inline:
    queues:
      - {vhost: /, name: '{{ .Release.Name }} $(HOME) "ü"', arguments: {x-message-ttl: 86400000}}
