{{- with .Values.recover.claim }}
{{- $confirm := $.Values.recover.confirm }}
{{- $name := printf "%s-%s" (include "warren.fullname" $) (ternary "recover" "preview" $confirm) -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* A job cannot be changed, so each claim gets its own. */}}
  {{- include "warren.metadata" (list $ (printf "%s-%s" $name (splitList "-" . | last | trunc 2))) | nindent 2 }}
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        {{- include "warren.releaseLabels" $ | nindent 8 }}
        app.kubernetes.io/component: recover
    spec:
      {{- include "warren.pod" $ | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: recover
          {{- include "warren.container" $ | nindent 10 }}
          args: [recover, --data-dir, /data, {{ ternary "--yes" "--dry-run" $confirm }}]
          volumeMounts:
            {{- include "warren.tmpMount" list | nindent 12 }}
            - {name: data, mountPath: /data}
      volumes:
        - {name: warren-tmp, emptyDir: {}}
        - name: data
          persistentVolumeClaim:
            claimName: {{ quote . }}
{{- end }}
