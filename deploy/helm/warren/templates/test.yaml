{{- /* helm test logs in through the service, and waits for the confirm of one message. */}}
{{- $name := include "warren.fullname" . }}
{{- $service := hasKey (include "warren.servicePorts" . | fromYaml) "native" | ternary $name (include "warren.headless" .) }}
{{- $container := set (include "warren.container" . | fromYaml) "resources"
  (dict "requests" (dict "cpu" "10m" "memory" "32Mi") "limits" (dict "memory" "128Mi")) }}
{{- $env := include "warren.loginEnv" . | fromYamlArray }}
{{- $env = append $env (dict "name" "WARREN_SERVERS" "value" (printf "%s.%s:5670" $service (include "warren.serviceDomain" .))) }}
{{- if and .Values.tls.enabled (not .Values.tls.serverName) }}
{{- /* A certificate from an existing Secret need only cover the pods. */}}
{{- $env = append $env (dict "name" "WARREN_TLS_SERVER_NAME" "value" (printf "%s-0.%s" $name (include "warren.podDomain" .))) }}
{{- end }}
{{- $_ := set $container "env" $env }}
{{- $_ := set $container "volumeMounts" (list (dict "name" "login" "mountPath" "/etc/warren/login" "readOnly" true)) -}}
apiVersion: v1
kind: Pod
metadata:
  {{- include "warren.metadata" (list . (printf "%s-test" $name)) | nindent 2 }}
    app.kubernetes.io/component: test
  annotations:
    helm.sh/hook: test
spec:
  {{- include "warren.pod" . | nindent 2 }}
  restartPolicy: Never
  initContainers:
    - name: declare
      {{- toYaml $container | nindent 6 }}
      args: [declare, queue, warren-helm-test, --argument=x-expires=300000, --timeout=1m]
  containers:
    - name: publish
      {{- toYaml $container | nindent 6 }}
      args: [publish, "", warren-helm-test, --body=test, --timeout=1m]
  volumes:
    {{- include "warren.loginVolume" . | nindent 4 }}
