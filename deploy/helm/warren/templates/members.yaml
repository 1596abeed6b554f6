{{- /*
These settings are outside the pod template, so that scaling restarts no pod. A node with data
ignores bootstrap-expect. Because it equals the number of pods, new pods can never form a second
cluster among themselves.
*/}}
{{- $name := include "warren.fullname" . }}
{{- $hosts := list }}
{{- range until (int .Values.replicaCount) }}
{{- $hosts = append $hosts (printf "%s-%d.%s" $name . (include "warren.podDomain" $)) }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "warren.metadata" (list . (printf "%s-members" $name)) | nindent 2 }}
data:
  WARREN_BOOTSTRAP_EXPECT: {{ len $hosts | quote }}
  WARREN_JOIN: {{ join "," $hosts | quote }}
