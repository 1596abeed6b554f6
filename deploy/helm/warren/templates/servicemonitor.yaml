{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "warren.metadata" (list . (include "warren.fullname" .)) | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}{{ include "warren.textMap" . | nindent 4 }}{{ end }}
spec:
  # The headless service also lists nodes that are not ready.
  selector:
    matchLabels:
      {{- include "warren.releaseLabels" . | nindent 6 }}
      app.kubernetes.io/component: headless
  endpoints:
    - port: metrics
      path: /metrics
      interval: {{ quote .Values.serviceMonitor.interval }}
      relabelings:
        - targetLabel: warren_cluster
          replacement: {{ include "warren.clusterLabel" . | quote }}
        # Unlike its address, a pod's name survives a restart.
        - targetLabel: instance
          sourceLabels: [__meta_kubernetes_pod_name, __meta_kubernetes_namespace]
          separator: "."
      {{- if .Values.tls.required }}
      scheme: https
      tlsConfig:
        serverName: {{ .Values.tls.serverName | default (printf "%s-0.%s" (include "warren.fullname" .) (include "warren.podDomain" .)) | quote }}
        {{- with .Values.tls.caKey }}
        ca:
          {{- if $.Values.tls.caConfigMap }}
          configMap: {name: {{ quote $.Values.tls.caConfigMap }}, key: {{ quote . }}}
          {{- else }}
          secret: {name: {{ include "warren.tlsSecret" $ | quote }}, key: {{ quote . }}}
          {{- end }}
        {{- end }}
      {{- end }}
      {{- with .Values.serviceMonitor.basicAuth }}
      basicAuth: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
