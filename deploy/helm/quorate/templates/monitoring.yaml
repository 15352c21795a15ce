{{- $name := include "quorate.name" . }}
{{- if .Values.metrics.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
    {{- with .Values.metrics.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: { quorate/cluster: {{ $name }} }
  endpoints:
    - { port: metrics, interval: {{ .Values.metrics.serviceMonitor.interval }} }
---
{{- end }}
{{- if .Values.metrics.prometheusRule.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
    {{- with .Values.metrics.prometheusRule.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  groups:
    - name: {{ $name }}
      rules:
        {{- $members := printf "namespace=%q, job=%q" .Release.Namespace $name }}
        {{- $backup := printf "namespace=%q, job=%q" .Release.Namespace (printf "%s-backup" $name) }}
        {{- range .Files.Get "files/alerts.yaml" | replace "$MEMBERS" $members | replace "$BACKUP" $backup | fromYamlArray }}
        {{- if or $.Values.backup.to (not (hasPrefix "etcdBackup" .alert)) }}{{ list . | toYaml | nindent 8 }}{{ end }}
        {{- end }}
{{- end }}
