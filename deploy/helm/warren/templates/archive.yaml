{{- if (.Values.archive).to }}
{{- $archive := .Values.archive }}
{{- if eq (empty $archive.encryptTo) (not $archive.noEncryption) }}
{{- fail "archive.to needs either archive.encryptTo or archive.noEncryption" }}
{{- end }}
{{- $nodes := include "warren.fullname" . }}
{{- $name := printf "%s-archive" $nodes }}
{{- if gt (len $name) 52 }}
{{- $name = printf "%s-%s-archive" (trunc 37 $nodes) (sha256sum $nodes | trunc 6) }}
{{- end }}
{{- $selector := printf "%s\napp.kubernetes.io/component: archive" (include "warren.releaseLabels" .) }}
{{- $servers := list }}
{{- range until (int .Values.replicaCount) }}
{{- $servers = append $servers (printf "%s-%d.%s:5670" $nodes . (include "warren.podDomain" $)) }}
{{- end }}
{{- $logFormat := "json" }}
{{- range $key, $value := .Values.settings }}
{{- if and $value (eq (lower $key | replace "_" "-") "log-format") }}{{ $logFormat = $value }}{{ end }}
{{- end }}
{{- $pod := include "warren.pod" . | fromYaml }}
{{- with $archive.serviceAccountName }}{{ $_ := set $pod "serviceAccountName" . }}{{ end }}
{{- $container := set (include "warren.container" . | fromYaml) "resources" ($archive.resources | default dict) }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "warren.metadata" (list . $name) | nindent 2 }}
spec:
  replicas: {{ ternary 0 1 .Values.stopped }}
  serviceName: {{ $name }}
  # An update also replaces a pod that fails because of a wrong setting.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- $selector | nindent 8 }}
      annotations:
        checksum/secrets: {{ derivePassword 1 "maximum" (include "warren.password" .) $name .Release.Namespace | sha256sum | quote }}
    spec:
      {{- toYaml $pod | nindent 6 }}
      containers:
        - name: archive
          {{- toYaml $container | nindent 10 }}
          args:
            - archive
            - run
            - {{ printf "--to=%s" $archive.to | quote }}
            - --state-dir=/state
            - --metrics-addr=:15694
            {{- range $archive.encryptTo }}
            - {{ printf "--encrypt-to=%s" . | quote }}
            {{- else }}
            - --no-encryption
            {{- end }}
            {{- range $archive.flags }}
            - {{ quote . }}
            {{- end }}
          {{- with $archive.existingSecret }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          env:
            - {name: WARREN_SERVERS, value: {{ join "," $servers | quote }}}
            - {name: WARREN_LOG_FORMAT, value: {{ quote $logFormat }}}
            {{- include "warren.loginEnv" . | nindent 12 }}
          ports:
            - {name: metrics, containerPort: 15694}
          # A restart does not repair a store, so there is no liveness probe.
          readinessProbe:
            httpGet: {path: /healthz/ready, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          volumeMounts:
            {{- include "warren.tmpMount" $archive.extraVolumeMounts | nindent 12 }}
            - {name: state, mountPath: /state}
            - {name: login, mountPath: /etc/warren/login, readOnly: true}
            {{- with $archive.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - {name: warren-tmp, emptyDir: {}}
        {{- include "warren.loginVolume" . | nindent 8 }}
        {{- with $archive.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: state
      spec:
        accessModes: [{{ .Values.persistence.accessMode }}]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ eq . "-" | ternary "" . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ $archive.size | default "10Gi" | quote }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "warren.metadata" (list . $name) | nindent 2 }}
    app.kubernetes.io/component: archive
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- $selector | nindent 4 }}
  ports:
    - {name: metrics, port: 15694, targetPort: metrics}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "warren.metadata" (list . $name) | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}{{ include "warren.textMap" . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  endpoints:
    - port: metrics
      interval: {{ quote .Values.serviceMonitor.interval }}
      relabelings:
        - targetLabel: warren_archive
          replacement: {{ include "warren.clusterLabel" . | quote }}
{{- end }}
{{- end }}
