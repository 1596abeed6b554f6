{{/* Prints a value as text. Helm would print the number 1000000 from a file as 1e+06. */}}
{{- define "warren.text" -}}
{{- if kindIs "string" . }}
{{- . }}
{{- else if kindIs "slice" . }}
{{- range $i, $item := . }}{{ if $i }},{{ end }}{{ include "warren.text" $item }}{{ end }}
{{- else }}
{{- toJson . }}
{{- end }}
{{- end }}

{{/* Prints labels or annotations, whose values must be strings. */}}
{{- define "warren.textMap" -}}
{{- $text := dict }}
{{- range $key, $value := . }}{{ $_ := set $text $key (include "warren.text" $value) }}{{ end }}
{{- toYaml $text }}
{{- end }}

{{/*
Prints a value whose spelling matters. Takes its name and the value. An integer from --set is exact,
but a number in a file may have been written as 012 or 1.10.
*/}}
{{- define "warren.exact" -}}
{{- $value := last . }}
{{- if has (typeOf $value) (list "string" "int64") }}
{{- $value }}
{{- else if not (kindIs "invalid" $value) }}
{{- fail (printf "%s was read as a number, which may change its spelling; put it in quotes" (first .)) }}
{{- end }}
{{- end }}

{{- define "warren.username" -}}
{{ include "warren.exact" (list "auth.username" .Values.auth.username) | default "warren" }}
{{- end }}

{{- define "warren.password" -}}
{{ include "warren.exact" (list "auth.password" .Values.auth.password) }}
{{- end }}

{{- define "warren.definitions" -}}
{{- with .Values.definitions.inline }}{{ if kindIs "string" . }}{{ . }}{{ else }}{{ toPrettyJson . }}{{ end }}{{ end }}
{{- end }}

{{/* Prints a Kubernetes quantity as a number, or nothing if it is invalid. */}}
{{- define "warren.bytes" -}}
{{- $quantity := include "warren.text" . }}
{{- $number := regexFind "^[0-9]*\\.?[0-9]+([eE]\\+?[0-9]+)?" $quantity }}
{{- $units := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $unit := get $units (trimPrefix $number $quantity) }}
{{- if and $number $unit }}{{ mulf $number $unit }}{{ end }}
{{- end }}

{{/* The value of --memory. */}}
{{- define "warren.memory" -}}
{{- $resources := .Values.resources | default dict }}
{{- with ($resources.limits).memory | default ($resources.requests).memory }}
{{- $quantity := include "warren.text" . }}
{{- $bytes := include "warren.bytes" . }}
{{- if not $bytes }}
{{- fail (printf "resources: the memory %q is not a quantity such as 512Mi or 2Gi" $quantity) }}
{{- end }}
{{- $mebibytes := divf (mulf $bytes $.Values.memoryPercent) 100 1048576 | floor | int64 }}
{{- if lt $mebibytes 64 }}
{{- fail (printf "resources: %v%% of the memory %s is less than the 64Mi that a node needs" $.Values.memoryPercent $quantity) }}
{{- end }}
{{- $mebibytes }}MiB
{{- else -}}
auto
{{- end }}
{{- end }}

{{/* replicaCount before this upgrade, or 0. */}}
{{- define "warren.installedReplicas" -}}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-members" (include "warren.fullname" .)) }}
{{- dig "data" "WARREN_BOOTSTRAP_EXPECT" "0" $installed }}
{{- end }}

{{/* Prints the value of --cluster-tls in a list of variables. */}}
{{- define "warren.clusterTLSOf" -}}
{{- $mode := "" }}
{{- range . }}{{ if eq .name "WARREN_CLUSTER_TLS" }}{{ $mode = .value | default "" }}{{ end }}{{ end }}
{{- trim $mode | lower | default "require" }}
{{- end }}

{{/* The value of --cluster-tls after this upgrade. */}}
{{- define "warren.clusterTLS" -}}
{{ include "warren.clusterTLSOf" (concat (include "warren.settings" . | fromYamlArray) (.Values.extraEnv | default list)) }}
{{- end }}

{{/* Fails if a new pod could not talk to a pod that is ready, because their modes are too far apart. */}}
{{- define "warren.validateClusterTLS" -}}
{{- $modes := list "off" "accept" "prefer" "require" }}
{{- $passOf := dict "off" 0 "accept" 1 "prefer" 2 "require" 3 }}
{{- $wanted := include "warren.clusterTLS" . }}
{{- if not (hasKey $passOf $wanted) }}
{{- fail (printf "settings.cluster-tls must be one of %s" (join ", " $modes)) }}
{{- end }}
{{- $installed := include "warren.installedReplicas" . | int }}
{{- if and (gt (max $installed .Values.replicaCount) 1) (not .Values.stopped) }}
{{- range until $installed }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" (include "warren.fullname" $) .) }}
{{- $ready := false }}
{{- range dig "status" "containerStatuses" list $pod }}{{ if eq .name "warren" }}{{ $ready = .ready }}{{ end }}{{ end }}
{{- range dig "spec" "containers" list $pod }}
{{- if and $ready (eq .name "warren") }}
{{- $mode := include "warren.clusterTLSOf" .env }}
{{- $distance := sub (get $passOf $wanted) (get $passOf $mode) }}
{{- if or (gt $distance 1) (lt $distance -1) }}
{{- $next := index $modes (add (get $passOf $mode) (gt $distance 0 | ternary 1 -1)) }}
{{- fail (printf "%s runs with cluster-tls %s, and could not talk to a pod with %s; first upgrade with --set settings.cluster-tls=%s, and wait until all pods are replaced" $pod.metadata.name $mode $wanted $next) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Fails on combinations of values that the schema cannot explain. */}}
{{- define "warren.validate" -}}
{{- $password := include "warren.password" . }}
{{- if and $password .Values.auth.existingSecret }}
{{- fail "set only one of auth.password and auth.existingSecret" }}
{{- end }}
{{- if and $password (not (regexMatch "^[^\\r\\n\\x00]+[\\r\\n]*$" $password)) }}
{{- fail "auth.password must be one line of text" }}
{{- end }}
{{- if and .Values.definitions.inline .Values.definitions.existingSecret }}
{{- fail "set only one of definitions.inline and definitions.existingSecret" }}
{{- end }}
{{- if and (not .Values.tls.enabled) (or .Values.tls.required .Values.tls.existingSecret) }}
{{- fail "tls.required and tls.existingSecret need tls.enabled" }}
{{- end }}
{{- if and .Values.tls.caConfigMap (not (and .Values.tls.enabled .Values.tls.caKey)) }}
{{- fail "tls.caConfigMap needs tls.enabled and tls.caKey" }}
{{- end }}
{{- if and .Values.service.externalTrafficPolicy (eq .Values.service.type "ClusterIP") }}
{{- fail "service.externalTrafficPolicy needs the service.type NodePort or LoadBalancer" }}
{{- end }}
{{- if and .Values.recover.confirm (not .Values.recover.claim) }}
{{- fail "recover.confirm needs recover.claim, the claim of the surviving volume" }}
{{- end }}
{{- if and .Values.recover.claim (not (and .Values.stopped .Values.persistence.enabled)) }}
{{- fail "recover.claim needs stopped=true and a persistent volume; unset it to start the cluster" }}
{{- end }}
{{- range $label, $_ := include "warren.selector" . | fromYaml }}
{{- if hasKey $.Values.podLabels $label }}
{{- fail (printf "podLabels must not set %s, which selects the pods" $label) }}
{{- end }}
{{- end }}
{{- include "warren.validateClusterTLS" . }}
{{- $before := include "warren.installedReplicas" . | int }}
{{- $after := int .Values.replicaCount }}
{{- if and (le (mul $after 2) $before) (not .Values.allowMajorityLoss) }}
{{- fail (printf "going from %d to %d replicas leaves no majority; remove the other members first with \"warren cluster remove --force\", then set allowMajorityLoss=true" $before $after) }}
{{- end }}
{{- end }}
