# The chart's values for certificates.yaml; see docs/operate/kubernetes.md.
tls:
  existingSecret: warren-server
  caConfigMap: warren-server-ca
  serverName: warren
clusterTLS:
  existingSecret: warren-nodes
  caConfigMap: warren-nodes-ca
