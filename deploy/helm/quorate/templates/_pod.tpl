{{/* Pod template of the members.
Invariant: it does not depend on replicaCount, because a change restarts the members that must stay while others leave. */}}
{{- define "quorate.pod" -}}
{{- $name := include "quorate.name" . }}
{{- $client := .Values.auth.client }}
{{- $peer := .Values.auth.peer }}
{{- $restores := include "quorate.restoreFrom" . }}
{{- $bucket := include "quorate.memberBucket" . | fromJson }}
{{- $token := .Values.auth.token | default dict }}
{{- $isJwt := eq (get $token "type") "jwt" }}
{{- $hasLimits := not (include "quorate.hasOwnLimitsFile" .) }}
{{- $secrets := dict
  "client-tls" (and $client.secureTransport (include "quorate.certificateSecret" (list . $client)))
  "peer-tls" (and $peer.secureTransport (include "quorate.certificateSecret" (list . $peer)))
  "accounts" (and .Values.auth.rbac.create (include "quorate.passwordSecret" .))
  "token" (and $isJwt ($token.privateKey).existingSecret)
  "encryption" (.Values.encryption).existingSecret
  "bucket-ca" ($bucket.ca).existingSecret -}}
metadata:
  labels: {{- include "quorate.labels" . | nindent 4 }}
    {{- with .Values.podLabels }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- with .Values.podAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  serviceAccountName: {{ $name }}
  # Kubernetes would add variables such as ETCD_CLIENT_PORT for the service, and the server would read them as flags.
  enableServiceLinks: false
  # Leaving may take a while, for example when others leave too.
  terminationGracePeriodSeconds: 120
  securityContext: {{- include "quorate.podSecurity" . | nindent 4 }}
  {{- with include "quorate.pullSecrets" . }}{{ . | nindent 2 }}{{ end }}
  {{- with .Values.priorityClassName }}
  priorityClassName: {{ . }}
  {{- end }}
  {{- with .Values.nodeSelector }}
  nodeSelector: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations: {{- toYaml . | nindent 4 }}
  {{- end }}
  affinity:
    {{- if .Values.affinity }}
    {{- toYaml .Values.affinity | nindent 4 }}
    {{- else }}
    podAntiAffinity:
      {{- if eq .Values.podAntiAffinityPreset "hard" }}
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- include "quorate.labels" . | nindent 14 }}
      {{- else }}
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels: {{- include "quorate.labels" . | nindent 16 }}
      {{- end }}
    {{- end }}
  topologySpreadConstraints:
    {{- if .Values.topologySpreadConstraints }}
    {{- toYaml .Values.topologySpreadConstraints | nindent 4 }}
    {{- else }}
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels: {{- include "quorate.labels" . | nindent 10 }}
    {{- end }}
  containers:
    - name: etcd
      image: {{ include "quorate.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command:
        - etcd
        - --name=$(POD_NAME)
        # The server creates this subdirectory: the volume's root has other permissions and may hold lost+found.
        - --data-dir=/var/lib/etcd/data
        - --advertise-client-urls={{ include "quorate.url" (list . $client "$(POD_NAME)" 2379) }}
        - --listen-peer-urls=http{{ if $peer.secureTransport }}s{{ end }}://0.0.0.0:2380
        - --initial-advertise-peer-urls={{ include "quorate.url" (list . $peer "$(POD_NAME)" 2380) }}
        # All possible members. The first ones bootstrap the cluster, the others join it.
        - "--initial-cluster=\
          {{- range $i := until 7 }}
          {{ $name }}-{{ $i }}={{ include "quorate.url" (list $ $peer (printf "%s-%d" $name $i) 2380) }}{{ if lt $i 6 }},\{{ else }}"{{ end }}
          {{- end }}
        - --quorate-expect=$(INITIAL_MEMBERS)
        - --initial-cluster-state={{ .Values.initialClusterState | default "auto" }}
        # With more than three voters, removes members that were scaled away and could not leave.
        - --quorate-remove-after=1h
        - --initial-cluster-token=$(POD_NAMESPACE)-{{ $name }}
        - --listen-metrics-urls=http://0.0.0.0:2381
        {{- if .Values.metrics.prometheusRule.enabled }}
        - --metrics=extensive
        {{- end }}
        - --auto-compaction-mode={{ .Values.autoCompactionMode }}
        - --auto-compaction-retention={{ .Values.autoCompactionRetention }}
        {{- if and $client.secureTransport $client.enableAuthentication }}
        - --client-cert-auth
        {{- end }}
        {{- if $peer.secureTransport }}
        - --peer-cert-file=/etc/etcd/peer/{{ $peer.certFilename }}
        - --peer-key-file=/etc/etcd/peer/{{ $peer.certKeyFilename }}
        - --peer-client-cert-auth
        - --peer-trusted-ca-file=/etc/etcd/peer/{{ $peer.caFilename }}
        # Client certificates have the same CA, but not the members' names. A peer's address may be new, or a node's.
        - --peer-skip-client-san-verification
        - --peer-cert-allowed-hostname={{ $name }}-0.{{ $name }}.$(POD_NAMESPACE).svc
        {{- end }}
        {{- if .Values.auth.rbac.create }}
        - --quorate-root-password-file=/etc/etcd/accounts/{{ .Values.auth.rbac.existingSecretPasswordKey }}
        {{- end }}
        {{- if $isJwt }}
        - --auth-token=jwt,priv-key=/etc/etcd/token/{{ ($token.privateKey).filename | default "jwt-token.pem" }},sign-method={{ $token.signMethod | default "RS256" }},ttl={{ $token.ttl | default "10m" }}
        {{- end }}
        {{- with include "quorate.encryptionFlag" . }}
        - {{ . }}
        {{- end }}
        {{- if $restores }}
        - --quorate-restore-from={{ $restores }}
        {{- with .Values.restore.toTime }}
        - --quorate-restore-to-time={{ . }}
        {{- with include "quorate.restoreId" $ }}
        - {{ printf "--quorate-restore-id=%s" . | quote }}
        {{- end }}
        {{- end }}
        {{- end }}
        {{- with (.Values.witness).url }}
        - {{ printf "--quorate-witness=%s" . | quote }}
        {{- end }}
        {{- if .Values.forceNewClusterFrom }}
        - {{ printf "--quorate-force-once=%s" (include "quorate.forceId" .) | quote }}
        {{- end }}
        {{- with .Values.extraArgs }}{{ toYaml . | nindent 8 }}{{ end }}
      env:
        - name: POD_NAME
          valueFrom: { fieldRef: { fieldPath: metadata.name } }
        - name: POD_NAMESPACE
          valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
        - name: INITIAL_MEMBERS
          valueFrom: { configMapKeyRef: { name: {{ $name }}-bootstrap, key: initial-members } }
        # Variables instead of flags, since `quorate leave`, `status` and `health` in this container read them too.
        - { name: ETCD_LISTEN_CLIENT_URLS, value: "http{{ if $client.secureTransport }}s{{ end }}://0.0.0.0:2379" }
        {{- if $client.secureTransport }}
        - { name: ETCD_CERT_FILE, value: /etc/etcd/client/{{ $client.certFilename }} }
        - { name: ETCD_KEY_FILE, value: /etc/etcd/client/{{ $client.certKeyFilename }} }
        {{- if $client.enableAuthentication }}
        - { name: ETCD_TRUSTED_CA_FILE, value: /etc/etcd/client/{{ $client.caFilename }} }
        {{- end }}
        {{- /* A given secret may lack the CA, and its certificate the name 127.0.0.1. */}}
        {{- if not $client.existingSecret }}{{ include "quorate.certificateVariables" . | nindent 8 }}{{ end }}
        {{- end }}
        {{- if $hasLimits }}
        # A variable, since the image of an earlier release would exit on the flag.
        - { name: ETCD_QUORATE_LIMITS_FILE, value: /etc/quorate-limits/limits.yaml }
        {{- end }}
        {{- with include "quorate.userVariables" . }}{{ . | trim | nindent 8 }}{{ end }}
        {{- with include "quorate.bucketCaVariable" $bucket }}
        - {{ . }}
        {{- end }}
        {{- if $restores }}
        {{- with .Values.backup.extraEnvVars }}{{ toYaml . | nindent 8 }}{{ end }}
        {{- end }}
        {{- with .Values.extraEnvVars }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with include "quorate.bucketVariables" $bucket }}{{ . | trim | nindent 6 }}{{ end }}
      lifecycle:
        preStop:
          exec:
            # The member serves until the nodes have taken it out of the service.
            command: [sh, -c, 'sleep 5; exec quorate leave --if-scaled-down --dial-timeout=30s --command-timeout=100s']
      ports:
        - { name: client, containerPort: 2379 }
        - { name: peer, containerPort: 2380 }
        - { name: metrics, containerPort: 2381 }
      startupProbe:
        httpGet: { path: /livez, port: metrics }
        periodSeconds: 5
        timeoutSeconds: 15
        failureThreshold: 60
      livenessProbe:
        httpGet: { path: /livez, port: metrics }
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 8
      readinessProbe:
        httpGet: { path: /readyz, port: metrics }
        periodSeconds: 5
        timeoutSeconds: 15
        failureThreshold: 3
      securityContext: {{- include "quorate.containerSecurity" . | nindent 8 }}
      resources: {{- toYaml .Values.resources | nindent 8 }}
      volumeMounts:
        - name: data
          mountPath: /var/lib/etcd
        {{- if $hasLimits }}
        # The whole directory: Kubernetes does not update a file that is mounted with subPath.
        - { name: quorate-limits, mountPath: /etc/quorate-limits, readOnly: true }
        {{- end }}
        {{- with include "quorate.secretMounts" $secrets }}{{ . | trim | nindent 8 }}{{ end }}
        {{- if $restores }}
        - { name: temporary, mountPath: /var/tmp }
        {{- end }}
        {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- if or $hasLimits (include "quorate.secretVolumes" $secrets) $restores (not .Values.persistence.enabled) .Values.extraVolumes }}
  volumes:
    {{- if $hasLimits }}
    - { name: quorate-limits, configMap: { name: {{ $name }}-limits } }
    {{- end }}
    {{- with include "quorate.secretVolumes" $secrets }}{{ . | trim | nindent 4 }}{{ end }}
    {{- if $restores }}
    - { name: temporary, emptyDir: {} }
    {{- end }}
    {{- if not .Values.persistence.enabled }}
    - { name: data, emptyDir: {} }
    {{- end }}
    {{- with .Values.extraVolumes }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- end }}
{{- end }}
