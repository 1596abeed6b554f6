{{/* The variables with which a pod that is not a node logs in as the administrator. */}}
{{- define "warren.loginEnv" -}}
- {name: WARREN_USER, value: {{ include "warren.username" . | replace "$" "$$" | toJson }}}
- {name: WARREN_PASSWORD_FILE, value: /etc/warren/login/password}
{{- if .Values.tls.enabled }}
- {name: WARREN_TLS_CA, value: {{ empty .Values.tls.caKey | ternary "/etc/ssl/certs/ca-certificates.crt" "/etc/warren/login/ca.pem" }}}
{{- with .Values.tls.serverName }}
- {name: WARREN_TLS_SERVER_NAME, value: {{ quote . }}}
{{- end }}
{{- end }}
{{- end }}

{{/* The volume for warren.loginEnv. Mount it at /etc/warren/login. */}}
{{- define "warren.loginVolume" -}}
- name: login
  projected:
    defaultMode: 288  # 0440
    sources:
      - secret:
          name: {{ include "warren.authSecret" . | quote }}
          items:
            - {key: {{ include "warren.authSecretKey" . | quote }}, path: password}
      {{- if and .Values.tls.enabled .Values.tls.caKey }}
      - {{ empty .Values.tls.caConfigMap | ternary "secret" "configMap" }}:
          name: {{ .Values.tls.caConfigMap | default (include "warren.tlsSecret" .) | quote }}
          items:
            - {key: {{ quote .Values.tls.caKey }}, path: ca.pem}
      {{- end }}
{{- end }}
