{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "warren.metadata" (list . (include "warren.fullname" .)) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "warren.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # Nodes use Raft and gossip, and each other's client ports.
    - from:
        - podSelector:
            matchLabels: {{- include "warren.selector" . | nindent 14 }}
    - ports:
        {{- range include "warren.clientPorts" . | fromYaml }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
        - {port: 15692, protocol: TCP}  # metrics
      {{- with .Values.networkPolicy.clientsFrom }}
      from: {{- toYaml . | nindent 8 }}
        - podSelector:
            matchLabels:
              {{- include "warren.releaseLabels" $ | nindent 14 }}
              app.kubernetes.io/component: test
        {{- if ($.Values.archive).to }}
        - podSelector:
            matchLabels:
              {{- include "warren.releaseLabels" $ | nindent 14 }}
              app.kubernetes.io/component: archive
        {{- end }}
      {{- end }}
{{- end }}
