{{- if .Values.backup.to }}
{{- $name := printf "%s-backup" (include "quorate.name" .) }}
{{- $client := .Values.auth.client }}
{{- $secrets := dict
  "client-tls" (and $client.secureTransport (include "quorate.certificateSecret" (list . $client)))
  "encryption" (.Values.encryption).existingSecret
  "bucket-ca" (.Values.backup.ca).existingSecret }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: &labels
    app.kubernetes.io/name: {{ $name }}
    quorate/cluster: {{ include "quorate.name" . }}
spec:
  clusterIP: None
  selector: *labels
  ports:
    - { name: metrics, port: 2381 }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: &labels
    app.kubernetes.io/name: {{ $name }}
    quorate/cluster: {{ include "quorate.name" . }}
spec:
  replicas: 1
  selector:
    matchLabels: { app.kubernetes.io/name: {{ $name }} }
  template:
    metadata:
      labels: *labels
    spec:
      serviceAccountName: {{ include "quorate.name" . }}
      enableServiceLinks: false
      securityContext: {{- include "quorate.podSecurity" . | nindent 8 }}
      {{- with include "quorate.pullSecrets" . }}{{ . | nindent 6 }}{{ end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: backup
          image: {{ include "quorate.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - quorate
            - backup
            - run
            - --to={{ .Values.backup.to }}
            - --endpoints=http{{ if $client.secureTransport }}s{{ end }}://{{ include "quorate.name" . }}-client:2379
            - --full-every={{ .Values.backup.fullEvery }}
            - --keep={{ .Values.backup.keep }}
            - --metrics-listen=0.0.0.0:2381
            {{- with include "quorate.encryptionFlag" . }}
            - {{ . }}
            {{- end }}
            {{- with .Values.backup.extraArgs }}{{ toYaml . | nindent 12 }}{{ end }}
          env:
            # Holds a full snapshot until it is uploaded.
            - { name: TMPDIR, value: /var/tmp }
            {{- if $client.secureTransport }}{{ include "quorate.certificateVariables" . | nindent 12 }}{{ end }}
            {{- with include "quorate.bucketCaVariable" .Values.backup }}
            - {{ . }}
            {{- end }}
            {{- with include "quorate.userVariables" . }}{{ . | trim | nindent 12 }}{{ end }}
            {{- with .Values.backup.extraEnvVars }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- with include "quorate.bucketVariables" .Values.backup }}{{ . | trim | nindent 10 }}{{ end }}
          ports:
            - { name: metrics, containerPort: 2381 }
          securityContext: {{- include "quorate.containerSecurity" . | nindent 12 }}
          resources: {{- toYaml .Values.backup.resources | nindent 12 }}
          volumeMounts:
            - { name: temporary, mountPath: /var/tmp }
            {{- with include "quorate.secretMounts" $secrets }}{{ . | trim | nindent 12 }}{{ end }}
            {{- with .Values.backup.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - { name: temporary, emptyDir: {} }
        {{- with include "quorate.secretVolumes" $secrets }}{{ . | trim | nindent 8 }}{{ end }}
        {{- with .Values.backup.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
