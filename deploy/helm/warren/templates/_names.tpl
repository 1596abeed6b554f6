{{- define "warren.name" -}}
{{ .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" }}
{{- end }}

{{/*
The name of the StatefulSet and the client service. A service's name starts with a letter and has no
dot. A StatefulSet with more than 52 characters cannot create pods. A hash keeps altered names unique.
*/}}
{{- define "warren.fullname" -}}
{{- $name := include "warren.name" . }}
{{- $full := .Release.Name }}
{{- if not (contains $name $full) }}{{ $full = printf "%s-%s" $full $name }}{{ end }}
{{- if regexMatch "^[0-9]" $full }}{{ $full = printf "%s-%s" $name $full }}{{ end }}
{{- $full = .Values.fullnameOverride | default $full }}
{{- if or (gt (len $full) 52) (contains "." $full) }}
{{- $full = printf "%s-%s" (replace "." "-" $full | trunc 45 | trimAll "-") (sha256sum $full | trunc 6) }}
{{- end }}
{{- $full }}
{{- end }}

{{- define "warren.headless" -}}
{{ include "warren.fullname" . }}-headless
{{- end }}

{{- define "warren.serviceDomain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain | trimSuffix "." | lower }}
{{- end }}

{{/* A pod's DNS name is its own name, a dot and this domain. */}}
{{- define "warren.podDomain" -}}
{{ include "warren.headless" . }}.{{ include "warren.serviceDomain" . }}
{{- end }}

{{/* A generated Secret is immutable, so a password from the values needs a Secret of its own. */}}
{{- define "warren.authSecret" -}}
{{- $suffix := ternary "auth" "custom-auth" (eq (include "warren.password" .) "") }}
{{- .Values.auth.existingSecret | default (printf "%s-%s" (include "warren.fullname" .) $suffix) }}
{{- end }}

{{- define "warren.authSecretKey" -}}
{{ if .Values.auth.existingSecret }}{{ .Values.auth.existingSecretKey }}{{ else }}password{{ end }}
{{- end }}

{{/* The name depends on the cluster domain, so that another domain gets another certificate. */}}
{{- define "warren.tlsSecret" -}}
{{- $name := printf "%s-tls" (include "warren.fullname" .) }}
{{- if ne .Values.clusterDomain "cluster.local" }}
{{- $name = printf "%s-%s" $name (sha256sum .Values.clusterDomain | trunc 6) }}
{{- end }}
{{- .Values.tls.existingSecret | default $name }}
{{- end }}

{{- define "warren.clusterSecret" -}}
{{ .Values.clusterTLS.existingSecret | default (printf "%s-cluster-tls" (include "warren.fullname" .)) }}
{{- end }}

{{- define "warren.gossipSecret" -}}
{{ .Values.clusterTLS.existingGossipSecret | default (printf "%s-gossip" (include "warren.fullname" .)) }}
{{- end }}

{{- define "warren.settingsSecret" -}}
{{ include "warren.fullname" . }}-settings
{{- end }}

{{/* Empty if there are no definitions. */}}
{{- define "warren.definitionsSecret" -}}
{{- if .Values.definitions.inline }}
{{- include "warren.fullname" . }}-definitions
{{- else }}
{{- .Values.definitions.existingSecret }}
{{- end }}
{{- end }}

{{/* The value of the metric label warren_cluster. */}}
{{- define "warren.clusterLabel" -}}
{{ .Release.Namespace }}/{{ include "warren.fullname" . }}
{{- end }}

{{- define "warren.releaseLabels" -}}
app.kubernetes.io/name: {{ include "warren.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Selects the nodes, and not the pod of the recovery job. */}}
{{- define "warren.selector" -}}
{{ include "warren.releaseLabels" . }}
app.kubernetes.io/component: node
{{- end }}

{{/* An object's name, namespace and, last, its labels. Takes the root context and the name. */}}
{{- define "warren.metadata" -}}
{{- $ := first . -}}
name: {{ last . | quote }}
namespace: {{ $.Release.Namespace | quote }}
labels:
  {{- include "warren.releaseLabels" $ | nindent 2 }}
  app.kubernetes.io/managed-by: {{ $.Release.Service | quote }}
  helm.sh/chart: {{ printf "%s-%s" $.Chart.Name $.Chart.Version | replace "+" "_" | quote }}
{{- end }}
