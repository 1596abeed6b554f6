{{/* The pod fields that the nodes and the recovery job share. */}}
{{- define "warren.pod" -}}
automountServiceAccountToken: false
# A service named warren would add WARREN_PORT and similar variables.
enableServiceLinks: false
{{- with .Values.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.podSecurityContext }}
securityContext: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- include "warren.textMap" . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The container fields that the nodes and the recovery job share. */}}
{{- define "warren.container" -}}
{{- with .Values.image }}
{{- if .digest -}}
image: {{ printf "%s@%s" .repository .digest | quote }}
{{- else -}}
image: {{ printf "%s:%s" .repository (include "warren.exact" (list "image.tag" .tag) | default "latest") | quote }}
{{- end }}
imagePullPolicy: {{ .pullPolicy }}
{{- end }}
command: [/warren]
terminationMessagePolicy: FallbackToLogsOnError
{{- with .Values.securityContext }}
securityContext: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.resources }}
resources: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "warren.affinity" -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "warren.selector" . | fromYaml)) }}
{{- $zone := set (deepCopy $term) "topologyKey" "topology.kubernetes.io/zone" }}
{{- $preferred := list (dict "weight" 50 "podAffinityTerm" $zone) }}
{{- $anti := dict }}
{{- if eq .Values.antiAffinity "required" }}
{{- $_ := set $anti "requiredDuringSchedulingIgnoredDuringExecution" (list $term) }}
{{- else }}
{{- $preferred = prepend $preferred (dict "weight" 100 "podAffinityTerm" $term) }}
{{- end }}
{{- $_ := set $anti "preferredDuringSchedulingIgnoredDuringExecution" $preferred }}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- if not (or (eq .Values.antiAffinity "none") $affinity.podAntiAffinity) }}
{{- $_ := set $affinity "podAntiAffinity" $anti }}
{{- end }}
{{- toYaml $affinity }}
{{- end }}

{{/* The ports for clients, by name. */}}
{{- define "warren.clientPorts" -}}
{{- if not .Values.tls.required }}
amqp: 5672
{{- end }}
{{- if .Values.tls.enabled }}
amqps: 5671
{{- end }}
http: 15672
native: 5670
{{- include "warren.mqttPorts" . }}
{{- end }}

{{/* helm upgrade --reuse-values leaves mqtt unset if the installed chart lacked it. */}}
{{- define "warren.mqttPorts" -}}
{{- if (.Values.mqtt).enabled }}
{{- if not .Values.tls.required }}
mqtt: 1883
{{- end }}
{{- if .Values.tls.enabled }}
mqtts: 8883
{{- end }}
{{- end }}
{{- end }}

{{/* The variables for .Values.settings and their defaults. */}}
{{- define "warren.settings" -}}
{{- $ownedBy := dict "bootstrap-expect" "replicaCount" "join" "replicaCount" "data-dir" "persistence"
  "default-user" "auth" "default-password" "auth" "default-password-file" "auth" "load-definitions" "definitions"
  "client-tls" "tls" "tls-cert" "tls" "tls-key" "tls" "tls-dir" "clusterTLS"
  "mqtt-addr" "mqtt.enabled" "mqtts-addr" "mqtt.enabled" }}
{{- $settings := dict "anonymous" "none" "bind" "0.0.0.0" "cluster-tls" "require" "log-format" "json" "memory" (include "warren.memory" .) }}
{{- range $key, $value := .Values.settings }}
{{- $name := lower $key | replace "_" "-" }}
{{- if hasKey $ownedBy $name }}
{{- fail (printf "settings.%s is set by the chart; use the value %s" $key (get $ownedBy $name)) }}
{{- else if regexMatch "^(node-id|advertise|advertise-(raft|gossip)|.*-addr)$" $name }}
{{- fail (printf "settings.%s cannot be changed: the chart sets each node's name, address and ports" $key) }}
{{- else if not (or (kindIs "invalid" $value) (has $name ($.Files.Lines "files/settings.txt"))) }}
{{- fail (printf "settings.%s is not a setting of Warren; see docs/reference/configuration.md" $key) }}
{{- else if and (eq $name "cluster-tls") (eq (toString $value) "false") }}
{{- /* YAML reads an unquoted off as false. */}}
{{- $_ := set $settings $name "off" }}
{{- else if not (kindIs "invalid" $value) }}
{{- $_ := set $settings $name (include "warren.text" $value) }}
{{- end }}
{{- end }}
{{- range $port, $number := include "warren.mqttPorts" . | fromYaml }}
{{- $_ := set $settings (printf "%s-addr" $port) (printf ":%v" $number) }}
{{- end }}
{{- $_ := set $settings "default-user" (include "warren.username" .) }}
{{- $_ := set $settings "user" (include "warren.username" .) }}
{{- range $name, $value := $settings }}
- name: WARREN_{{ upper $name | replace "-" "_" }}
  {{- /* Kubernetes expands $(NAME), and turns $$ into $. */}}
  value: {{ replace "$" "$$" $value | toJson }}
{{- end }}
{{- end }}
