{{- if not (include "quorate.hasOwnLimitsFile" .) -}}
# The limits file, which members reload. It exists without rules too, so that the first rule restarts no member.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate.name" . }}-limits
  labels: {{- include "quorate.labels" . | nindent 4 }}
data:
  limits.yaml: | {{- include "quorate.limits" . | nindent 4 }}
{{- end }}
