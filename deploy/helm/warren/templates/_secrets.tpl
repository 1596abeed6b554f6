{{/*
A Secret that is generated once. Takes the root context, the Secret's name, and the template that
generates its data.

Without a connection to the cluster, as in helm template, lookup finds nothing and the data is new
every time. The Secret is immutable so that applying such output fails instead of replacing the
credentials of a running cluster. Like the volumes, it outlives the release, and so it can also be
named as an existing Secret later.
*/}}
{{- define "warren.generatedSecret" -}}
{{- $ := index . 0 }}
{{- $name := index . 1 }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "warren.metadata" (list $ $name) | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
immutable: true
data:
  {{- with (lookup "v1" "Secret" $.Release.Namespace $name).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- include (index . 2) $ | nindent 2 }}
  {{- end }}
{{- end }}

{{- define "warren.newPassword" -}}
password: {{ randAlphaNum 32 | b64enc | quote }}
{{- end }}

{{- define "warren.newGossipKey" -}}
gossip.keys: {{ randBytes 32 | b64enc | quote }}
{{- end }}

{{/*
A ten-year certificate from a new CA, whose key is discarded. Takes the common name, the IP
addresses and the DNS names.
*/}}
{{- define "warren.newCertificate" -}}
{{- $ca := genCA (printf "%s CA" (index . 0)) 3650 }}
{{- $certificate := genSignedCert (index . 0) (index . 1) (index . 2) 3650 $ca -}}
ca.crt: {{ b64enc $ca.Cert | quote }}
tls.crt: {{ b64enc $certificate.Cert | quote }}
tls.key: {{ b64enc $certificate.Key | quote }}
{{- end }}

{{/* Nodes authenticate each other by the CA, not by name. */}}
{{- define "warren.newClusterCertificate" -}}
{{ include "warren.newCertificate" (list "Warren cluster" list list) }}
{{- end }}

{{/* Covers the client service, every pod, and kubectl port-forward. */}}
{{- define "warren.newServerCertificate" -}}
{{- $name := include "warren.fullname" . }}
{{- $short := printf "%s.%s" $name .Release.Namespace }}
{{- $hosts := list $name $short (printf "%s.svc" $short) (printf "%s.%s" $name (include "warren.serviceDomain" .))
  (printf "*.%s" (include "warren.podDomain" .)) "localhost" }}
{{- include "warren.newCertificate" (list "Warren server" (list "127.0.0.1" "::1") $hosts) }}
{{- end }}
