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

{{/* Mounts the temporary directory. Takes the user's mounts, which may already have one. */}}
{{- define "warren.tmpMount" -}}
{{- $paths := list }}
{{- range . }}{{ $paths = append $paths (clean .mountPath) }}{{ end }}
{{- if not (has "/tmp" $paths) -}}
- {name: warren-tmp, mountPath: /tmp}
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
{{- include "warren.optionalPorts" . }}
{{- end }}

{{/* helm upgrade --reuse-values leaves mqtt, stomp and stream unset if the installed chart lacked them. */}}
{{- define "warren.optionalPorts" -}}
{{- if (.Values.mqtt).enabled }}
{{- if not .Values.tls.required }}
mqtt: 1883
{{- end }}
{{- if .Values.tls.enabled }}
mqtts: 8883
{{- end }}
{{- end }}
{{- if (.Values.stomp).enabled }}
{{- if not .Values.tls.required }}
stomp: 61613
{{- end }}
{{- if .Values.tls.enabled }}
stomps: 61614
{{- end }}
{{- end }}
{{- if (.Values.stream).enabled }}
{{- if not .Values.tls.required }}
stream: 5552
{{- end }}
{{- if .Values.tls.enabled }}
streams: 5551
{{- end }}
{{- end }}
{{- end }}

{{/* The client ports of the service. */}}
{{- define "warren.servicePorts" -}}
{{- $open := include "warren.clientPorts" . | fromYaml }}
{{- range .Values.service.ports | default (keys $open) }}
{{- if not (hasKey $open .) }}
{{- fail (printf "service.ports: %s is not open; choose from %s" . (keys $open | sortAlpha | join ", ")) }}
{{- end }}
{{ . }}: {{ get $open . }}
{{- end }}
{{- end }}

{{/* Prints a setting as its variable takes it. Takes its name and its value. */}}
{{- define "warren.setting" -}}
{{- $name := first . }}
{{- $value := last . }}
{{- if and (kindIs "slice" $value) (eq $name "ldap-grants") }}
{{- /* An item without an arrow is the start of a DN that YAML or --set has split at a comma. */}}
{{- $separator := "" }}
{{- range compact $value | toStrings }}{{ $separator }}{{ . }}{{ $separator = contains "=>" . | ternary ";" "," }}{{ end }}
{{- else if and (kindIs "slice" $value) (eq $name "oauth-scope-aliases") }}
{{- /* A comma before the first scope belongs to the alias's name, which may be a DN. */}}
{{- range $i, $item := toStrings $value }}
{{- $start := regexFind "^[^:]*:" $item }}
{{- if $i }},{{ end }}{{ regexReplaceAllLiteral `\\?,` $start `\,` }}{{ trimPrefix $start $item }}
{{- end }}
{{- else }}
{{- include "warren.text" $value }}
{{- end }}
{{- end }}

{{/* The data of the Secret for settings that hold credentials, also in a URL. Empty without any. */}}
{{- define "warren.secretSettings" -}}
{{- range $key, $value := .Values.settings }}
{{- $name := lower $key | replace "_" "-" }}
{{- $text := include "warren.setting" (list $name $value) }}
{{- if and $text (not (kindIs "invalid" $value))
  (or (regexMatch "(password|secret|token|^from|^from-amqp|^auth-http-.*-url)$" $name) (regexMatch "://([^/]*@|.*[?])" $text)) }}
{{ $name }}: {{ b64enc $text | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* The variables for .Values.settings and their defaults. */}}
{{- define "warren.settings" -}}
{{- $ownedBy := dict "bootstrap-expect" "replicaCount" "join" "replicaCount" "data-dir" "persistence"
  "default-user" "auth" "default-password" "auth" "default-password-file" "auth" "load-definitions" "definitions"
  "client-tls" "tls" "tls-cert" "tls" "tls-key" "tls" "tls-dir" "clusterTLS" "cluster-secret-file" "clusterTLS"
  "mqtt-addr" "mqtt.enabled" "mqtts-addr" "mqtt.enabled" "stomp-addr" "stomp.enabled" "stomps-addr" "stomp.enabled"
  "stream-addr" "stream.enabled" "streams-addr" "stream.enabled" }}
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
{{- $_ := set $settings $name (include "warren.setting" (list $name $value)) }}
{{- end }}
{{- end }}
{{- /* The archiver catches up from the log that the nodes keep. bolt has no such setting. */}}
{{- $extraEnv := toJson .Values.extraEnv }}
{{- if and (.Values.archive).to (not (hasKey $settings "log-retention-bytes")) (ne (get $settings "log-store" | lower) "bolt")
  (not (regexMatch "WARREN_LOG_(STORE|RETENTION_BYTES)" $extraEnv)) }}
{{- $tenth := divf (include "warren.bytes" .Values.persistence.size) 10 1048576 | floor | int64 }}
{{- if gt $tenth 64 }}
{{- $_ := set $settings "log-retention-bytes" (printf "%dMiB" $tenth) }}
{{- end }}
{{- end }}
{{- range $port, $number := include "warren.optionalPorts" . | fromYaml }}
{{- $_ := set $settings (printf "%s-addr" $port) (printf ":%v" $number) }}
{{- end }}
{{- if or (contains "WARREN_METRICS_ADDR" $extraEnv) (contains ":15692" (get $settings "listen")) }}
{{- fail "the chart serves metrics on port 15692; remove WARREN_METRICS_ADDR from extraEnv, and that port from settings.listen" }}
{{- end }}
{{- $_ := set $settings "metrics-addr" ":15692" }}
{{- $_ := set $settings "default-user" (include "warren.username" .) }}
{{- $_ := set $settings "user" (include "warren.username" .) }}
{{- if (.Values.ldap).existingSecret }}
{{- if or (get $settings "ldap-bind-password") (get $settings "ldap-bind-password-file") }}
{{- fail "set only one of ldap.existingSecret, settings.ldap-bind-password and settings.ldap-bind-password-file" }}
{{- end }}
{{- $_ := set $settings "ldap-bind-password-file" "/etc/warren/ldap-bind/password" }}
{{- end }}
{{- $secrets := include "warren.secretSettings" . | fromYaml }}
{{- range $name, $value := $settings }}
- name: WARREN_{{ upper $name | replace "-" "_" }}
  {{- if hasKey $secrets $name }}
  valueFrom:
    secretKeyRef: {name: {{ include "warren.settingsSecret" $ | quote }}, key: {{ $name }}}
  {{- else }}
  {{- /* Kubernetes expands $(NAME), and turns $$ into $. */}}
  value: {{ replace "$" "$$" $value | toJson }}
  {{- end }}
{{- end }}
{{- end }}
