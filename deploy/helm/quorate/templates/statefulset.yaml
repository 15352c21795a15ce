{{- $name := include "quorate.name" . }}
{{- $pod := include "quorate.pod" . }}
{{- $checksum := fromYaml $pod | toJson | sha256sum }}
{{- include "quorate.checkValues" . }}
{{- include "quorate.checkProtection" (list . (fromYaml $pod)) }}
{{- if and .Release.IsUpgrade (include "quorate.hasChecks" .) }}{{ include "quorate.checkUpgrade" (list . (fromYaml $pod) $checksum) }}{{ end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  # The checks of the next upgrade read these.
  annotations:
    quorate/chart: {{ .Chart.Name }}
    quorate/members: {{ include "quorate.members" . | quote }}
    quorate/pod-template: {{ quote $checksum }}
spec:
  serviceName: {{ $name }}
  {{- if .Values.forceNewClusterFrom }}
  replicas: 1
  ordinals: { start: {{ trimPrefix (printf "%s-" $name) .Values.forceNewClusterFrom }} }
  {{- else }}
  replicas: {{ .Values.replicaCount }}
  {{- end }}
  # A member is ready only with a quorum, so pods must not start one after the other.
  podManagementPolicy: Parallel
  {{- with .Values.persistentVolumeClaimRetentionPolicy }}
  {{- if .enabled }}
  persistentVolumeClaimRetentionPolicy: {{- omit . "enabled" | toYaml | nindent 4 }}
  {{- end }}
  {{- end }}
  selector:
    matchLabels: {{- include "quorate.nameLabel" . | nindent 6 }}
  template: {{- $pod | nindent 4 }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: {{- toYaml .Values.persistence.accessModes | nindent 10 }}
        {{- with include "quorate.storageClass" . }}
        storageClassName: {{ eq . "-" | ternary "" . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
  {{- end }}
