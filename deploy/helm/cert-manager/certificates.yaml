# Certificates for the chart; see docs/operate/kubernetes.md. The nodes have a CA of their own, because every
# certificate from it admits a node. Both CAs keep their keys, so that a renewed CA is still trusted.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: warren-self-signed}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: warren-nodes-ca}
spec:
  isCA: true
  commonName: Warren nodes CA
  secretName: warren-nodes-ca
  duration: 87600h
  privateKey: {algorithm: ECDSA, rotationPolicy: Never}
  issuerRef: {name: warren-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: warren-nodes-ca}
spec:
  ca: {secretName: warren-nodes-ca}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: warren-nodes}
spec:
  commonName: Warren node
  # Nodes both accept and open connections.
  usages: [digital signature, server auth, client auth]
  secretName: warren-nodes
  privateKey: {algorithm: ECDSA}
  issuerRef: {name: warren-nodes-ca}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: warren-server-ca}
spec:
  isCA: true
  commonName: Warren server CA
  secretName: warren-server-ca
  duration: 87600h
  privateKey: {algorithm: ECDSA, rotationPolicy: Never}
  issuerRef: {name: warren-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: warren-server-ca}
spec:
  ca: {secretName: warren-server-ca}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: warren-server}
spec:
  # Add the names that your clients dial, such as warren.NAMESPACE.svc.
  dnsNames: [warren, localhost]
  usages: [digital signature, server auth]
  secretName: warren-server
  privateKey: {algorithm: ECDSA}
  issuerRef: {name: warren-server-ca}
