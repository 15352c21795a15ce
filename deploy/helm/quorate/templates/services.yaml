apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  # Headless: gives each member a DNS name even before it is ready, so that the members can find each other.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "quorate.labels" . | nindent 4 }}
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
    - { name: metrics, port: 2381 }
---
# For clients: http{{ if .Values.auth.client.secureTransport }}s{{ end }}://{{ include "quorate.name" . }}-client:2379 in the same namespace.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.name" . }}-client
  labels: {{- include "quorate.labels" . | nindent 4 }}
  {{- with (.Values.service).annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ (.Values.service).type | default "ClusterIP" }}
  selector: {{- include "quorate.labels" . | nindent 4 }}
  ports:
    - { name: client, port: 2379 }
