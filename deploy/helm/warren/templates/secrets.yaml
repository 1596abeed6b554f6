{{- with include "warren.password" . }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "warren.metadata" (list $ (include "warren.authSecret" $)) | nindent 2 }}
data:
  password: {{ b64enc . | quote }}
{{- else }}
{{- if not .Values.auth.existingSecret }}
{{- include "warren.generatedSecret" (list . (include "warren.authSecret" .) "warren.newPassword") }}
{{- end }}
{{- end }}

{{- if not .Values.clusterTLS.existingSecret }}
{{- include "warren.generatedSecret" (list . (include "warren.clusterSecret" .) "warren.newClusterCertificate") }}
{{- end }}

{{- if not .Values.clusterTLS.existingGossipSecret }}
{{- include "warren.generatedSecret" (list . (include "warren.gossipSecret" .) "warren.newGossipKey") }}
{{- end }}

{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- include "warren.generatedSecret" (list . (include "warren.tlsSecret" .) "warren.newServerCertificate") }}
{{- end }}

{{- with include "warren.definitions" . }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "warren.metadata" (list $ (include "warren.definitionsSecret" $)) | nindent 2 }}
data:
  definitions.json: {{ b64enc . | quote }}
{{- end }}

{{- with include "warren.secretSettings" . }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "warren.metadata" (list $ (include "warren.settingsSecret" $)) | nindent 2 }}
data: {{- trim . | nindent 2 }}
{{- end }}
