apiVersion: v1
kind: Service
metadata:
  {{- include "warren.metadata" (list . (include "warren.fullname" .)) | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{- include "warren.textMap" . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  publishNotReadyAddresses: {{ .Values.service.publishNotReadyAddresses }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 4 }}
  {{- end }}
  selector: {{- include "warren.selector" . | nindent 4 }}
  ports:
    {{- range $port, $number := include "warren.servicePorts" . | fromYaml }}
    - {name: {{ $port }}, port: {{ $number }}, targetPort: {{ $port }}}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "warren.metadata" (list . (include "warren.headless" .)) | nindent 2 }}
    app.kubernetes.io/component: headless
spec:
  clusterIP: None
  # Nodes must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {{- include "warren.selector" . | nindent 4 }}
  ports:
    {{- range $port, $number := include "warren.clientPorts" . | fromYaml }}
    - {name: {{ $port }}, port: {{ $number }}, targetPort: {{ $port }}}
    {{- end }}
    - {name: metrics, port: 15692, targetPort: metrics}
    - {name: raft, port: 5680, targetPort: raft}
    - {name: gossip, port: 5690, targetPort: gossip}
    - {name: gossip-udp, port: 5690, targetPort: gossip-udp, protocol: UDP}
