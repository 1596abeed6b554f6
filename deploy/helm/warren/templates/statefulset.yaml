{{- include "warren.validate" . }}
{{- $name := include "warren.fullname" . }}
{{- /* helm upgrade --reuse-values leaves quorumWaitSeconds unset if the installed chart lacked it. */}}
{{- $quorumWait := kindIs "invalid" .Values.quorumWaitSeconds | ternary 600 .Values.quorumWaitSeconds | int }}
{{- $preStop := or (gt $quorumWait 0) (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) | ternary (int .Values.preStopSeconds) 0 }}
{{- $caDirectory := empty .Values.tls.caConfigMap | ternary "/etc/warren/tls" "/etc/warren/tls-ca" }}
{{- $definitions := include "warren.definitionsSecret" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "warren.metadata" (list . $name) | nindent 2 }}
spec:
  replicas: {{ ternary 0 (int .Values.replicaCount) .Values.stopped }}
  serviceName: {{ include "warren.headless" . }}
  # No node is ready until a majority runs. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels: {{- include "warren.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "warren.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ include "warren.textMap" . | nindent 8 }}{{ end }}
      annotations:
        {{- /*
        Nodes read passwords and the definitions only at startup. derivePassword applies scrypt,
        which makes it costly to guess a password from this annotation.
        */}}
        {{- $secrets := list (include "warren.password" .) (include "warren.definitions" .) | toJson }}
        {{- $secrets = print $secrets (include "warren.secretSettings" .) }}
        checksum/secrets: {{ derivePassword 1 "maximum" $secrets $name .Release.Namespace | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ include "warren.textMap" . | nindent 8 }}{{ end }}
    spec:
      {{- include "warren.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add $preStop $quorumWait .Values.terminationGracePeriodSeconds }}
      affinity: {{- include "warren.affinity" . | nindent 8 }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: warren
          {{- include "warren.container" . | nindent 10 }}
          args: [serve]
          {{- if $quorumWait }}
          lifecycle:
            preStop:
              exec:
                command: [/warren, cluster, prepare-stop, --delay={{ $preStop }}s, --max-wait={{ $quorumWait }}s]
          {{- else if $preStop }}
          lifecycle:
            preStop:
              sleep: {seconds: {{ $preStop }}}
          {{- end }}
          envFrom:
            - configMapRef:
                name: {{ $name }}-members
          env:
            - name: WARREN_NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: WARREN_ADVERTISE
              value: $(WARREN_NODE_ID).{{ include "warren.podDomain" . }}
            - name: WARREN_DATA_DIR
              value: /data
            - name: WARREN_DEFAULT_PASSWORD_FILE
              value: /etc/warren/auth/password
            - name: WARREN_TLS_DIR
              value: /etc/warren/cluster
            - name: WARREN_CLIENT_TLS
              value: {{ ternary (ternary "require" "allow" .Values.tls.required) "off" .Values.tls.enabled | quote }}
            {{- if .Values.tls.enabled }}
            - name: WARREN_TLS_CERT
              value: /etc/warren/tls/tls.crt
            - name: WARREN_TLS_KEY
              value: /etc/warren/tls/tls.key
            {{- end }}
            {{- if $definitions }}
            - name: WARREN_LOAD_DEFINITIONS
              value: /etc/warren/definitions/definitions.json
            {{- end }}
            {{- include "warren.settings" . | trim | nindent 12 }}
            # For the command line in kubectl exec.
            - name: WARREN_PASSWORD_FILE
              value: /etc/warren/auth/password
            {{- if .Values.tls.enabled }}
            - name: WARREN_TLS_CA
              value: {{ empty .Values.tls.caKey | ternary "/etc/ssl/certs/ca-certificates.crt" (printf "%s/%s" $caDirectory .Values.tls.caKey) | quote }}
            - name: WARREN_TLS_SERVER_NAME
              value: {{ .Values.tls.serverName | default (printf "$(WARREN_NODE_ID).%s" (include "warren.podDomain" .)) | quote }}
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            {{- range $port, $number := include "warren.clientPorts" . | fromYaml }}
            - {name: {{ $port }}, containerPort: {{ $number }}}
            {{- end }}
            - {name: metrics, containerPort: 15692}
            - {name: raft, containerPort: 5680}
            - {name: gossip, containerPort: 5690}
            - {name: gossip-udp, containerPort: 5690, protocol: UDP}
          {{- range $probe, $check := dict "startupProbe" "live" "livenessProbe" "live" "readinessProbe" "ready" }}
          {{ $probe }}:
            httpGet: {path: /healthz/{{ $check }}, port: http}
            {{- with get $.Values $probe }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- end }}
          volumeMounts:
            {{- include "warren.tmpMount" .Values.extraVolumeMounts | nindent 12 }}
            - {name: data, mountPath: /data}
            - {name: auth, mountPath: /etc/warren/auth, readOnly: true}
            - {name: cluster, mountPath: /etc/warren/cluster, readOnly: true}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /etc/warren/tls, readOnly: true}
            {{- end }}
            {{- if .Values.tls.caConfigMap }}
            - {name: tls-ca, mountPath: {{ $caDirectory }}, readOnly: true}
            {{- end }}
            {{- if $definitions }}
            - {name: definitions, mountPath: /etc/warren/definitions, readOnly: true}
            {{- end }}
            {{- if (.Values.ldap).existingSecret }}
            - {name: ldap-bind, mountPath: /etc/warren/ldap-bind, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - {name: warren-tmp, emptyDir: {}}
        - name: auth
          secret:
            secretName: {{ include "warren.authSecret" . | quote }}
            defaultMode: 288  # 0440
            items:
              - {key: {{ include "warren.authSecretKey" . | quote }}, path: password}
        - name: cluster
          projected:
            defaultMode: 288
            sources:
              - secret:
                  name: {{ include "warren.clusterSecret" . | quote }}
                  items:
                    - {key: tls.crt, path: cluster-cert.pem}
                    - {key: tls.key, path: cluster-key.pem}
              {{- with .Values.clusterTLS.caConfigMap }}
              - configMap:
                  name: {{ quote . }}
                  items:
              {{- end }}
                    - {key: {{ .Values.clusterTLS.caKey | default "ca.crt" | quote }}, path: cluster-ca.pem}
              - secret:
                  name: {{ include "warren.gossipSecret" . | quote }}
                  items:
                    - {key: gossip.keys, path: gossip.keys}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret:
            secretName: {{ include "warren.tlsSecret" . | quote }}
            defaultMode: 288
        {{- end }}
        {{- with .Values.tls.caConfigMap }}
        - name: tls-ca
          configMap:
            name: {{ quote . }}
        {{- end }}
        {{- if $definitions }}
        - name: definitions
          secret:
            secretName: {{ quote $definitions }}
            defaultMode: 288
            items:
              - key: {{ empty .Values.definitions.inline | ternary .Values.definitions.existingSecretKey "definitions.json" | quote }}
                path: definitions.json
        {{- end }}
        {{- with (.Values.ldap).existingSecret }}
        - name: ldap-bind
          secret:
            secretName: {{ quote . }}
            defaultMode: 288
            items:
              - {key: {{ $.Values.ldap.existingSecretKey | default "password" | quote }}, path: password}
        {{- end }}
        {{- if not .Values.persistence.enabled }}
        - name: data
          emptyDir: {}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [{{ .Values.persistence.accessMode }}]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ eq . "-" | ternary "" . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ include "warren.text" .Values.persistence.size | quote }}
  {{- end }}
