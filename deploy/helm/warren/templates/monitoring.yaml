{{- if (.Values.prometheusRule).enabled }}
{{- if not .Values.serviceMonitor.enabled }}
{{- fail "prometheusRule.enabled needs serviceMonitor.enabled, which labels the metrics that the rules select" }}
{{- end }}
{{- /* Each release's rules match only its own cluster, so that no alert fires twice. */}}
{{- $own := printf "label_replace(vector(1), \"warren_cluster\", %q, \"\", \"\")" (include "warren.clusterLabel" .) }}
{{- $omit := .Values.prometheusRule.omit | default list }}
{{- $unknown := $omit }}
{{- $groups := list }}
{{- range (.Files.Get "files/alerts.yml" | fromYaml).groups }}
{{- $rules := list }}
{{- range .rules }}
{{- $unknown = without $unknown .alert }}
{{- if not (has .alert $omit) }}
{{- $rules = append $rules (set . "expr" (printf "(%s)\nand on (warren_cluster) %s" .expr $own)) }}
{{- end }}
{{- end }}
{{- $groups = append $groups (set . "rules" $rules) }}
{{- end }}
{{- with $unknown }}
{{- fail (printf "prometheusRule.omit names no alert in files/alerts.yml: %s" (join ", " .)) }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "warren.metadata" (list . (include "warren.fullname" .)) | nindent 2 }}
    {{- with .Values.prometheusRule.labels }}{{ include "warren.textMap" . | nindent 4 }}{{ end }}
spec:
  groups: {{- toYaml $groups | nindent 4 }}
{{- end }}
{{- if (.Values.grafanaDashboard).enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "warren.metadata" (list . (printf "%s-dashboard" (include "warren.fullname" .))) | nindent 2 }}
    {{- with .Values.grafanaDashboard.labels }}{{ include "warren.textMap" . | nindent 4 }}{{ end }}
data:
  warren.json: | {{- .Files.Get "files/dashboard.json" | trim | nindent 4 }}
{{- end }}
