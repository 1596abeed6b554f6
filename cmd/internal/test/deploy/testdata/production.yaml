replicaCount: 5
image: {repository: "registry.example.com:5000/warren", tag: "1.10"}
imagePullSecrets: [{name: registry}]
clusterDomain: example.org.
tls: {required: true}
antiAffinity: required
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: In, values: [nvme]}]}]
topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule}
tolerations: [{key: dedicated, operator: Exists}]
resources: {requests: {cpu: 2, memory: 8Gi}, limits: {memory: 8Gi}}
persistence: {size: 200Gi, storageClass: fast, accessMode: ReadWriteOncePod}
service:
  type: LoadBalancer
  annotations: {example.com/internal: true}
  loadBalancerSourceRanges: [192.0.2.0/24]
networkPolicy:
  clientsFrom: [{namespaceSelector: {matchLabels: {team: shop}}}]
serviceMonitor:
  enabled: true
  labels: {release: prometheus}
  basicAuth: {username: {name: metrics, key: user}, password: {name: metrics, key: password}}
settings: {status-access: login}
extraEnv: [{name: GOMAXPROCS, value: "2"}]
extraVolumes: [{name: oauth, configMap: {name: oauth}}]
extraVolumeMounts: [{name: oauth, mountPath: /etc/warren/oauth}]
