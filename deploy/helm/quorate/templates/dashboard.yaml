{{- /* `helm upgrade --reuse-values` from an earlier chart has no defaults for these values. */}}
{{- $dashboard := .Values.metrics.dashboard | default dict }}
{{- if $dashboard.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate.name" . }}-dashboard
  labels: {{- include "quorate.labels" . | nindent 4 }}
    {{- $dashboard.labels | default (dict "grafana_dashboard" "1") | toYaml | nindent 4 }}
data:
  quorate.json: | {{- .Files.Get "files/dashboard.json" | trim | nindent 4 }}
{{- end }}
