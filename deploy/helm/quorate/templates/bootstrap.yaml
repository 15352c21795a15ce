# Number of members that bootstrap a cluster; later ones join.
# It is not part of the pod template, so that scaling restarts no member.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate.name" . }}-bootstrap
  labels: {{- include "quorate.labels" . | nindent 4 }}
data:
  initial-members: {{ min (.Values.replicaCount | default 3) 3 | quote }}
