{{- $name := include "quorate.name" . }}
{{- $client := .Values.auth.client }}
{{- $peer := .Values.auth.peer }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.replicaCount }}
  # A member is ready when a quorum is there, so none may wait for the one before it.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "quorate.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quorate.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      # Kubernetes would add variables named after the service, such as ETCD_CLIENT_PORT, which the server takes for flags.
      enableServiceLinks: false
      # Leaving may take a while, for example when others leave too.
      terminationGracePeriodSeconds: 120
      securityContext: {{- include "quorate.podSecurity" . | nindent 8 }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - { name: {{ . }} }
        {{- end }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          {{- if eq .Values.podAntiAffinityPreset "hard" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "quorate.labels" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "quorate.labels" . | nindent 20 }}
          {{- end }}
        {{- end }}
      topologySpreadConstraints:
        {{- if .Values.topologySpreadConstraints }}
        {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
        {{- else }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "quorate.labels" . | nindent 14 }}
        {{- end }}
      containers:
        - name: etcd
          image: {{ include "quorate.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - etcd
            - --name=$(POD_NAME)
            # A folder in the volume, made by the server: the volume's own root has other permissions and may hold lost+found.
            - --data-dir=/var/lib/etcd/data
            - --advertise-client-urls={{ include "quorate.url" (list . $client "$(POD_NAME)" 2379) }}
            - --listen-peer-urls=http{{ if $peer.secureTransport }}s{{ end }}://0.0.0.0:2380
            - --initial-advertise-peer-urls={{ include "quorate.url" (list . $peer "$(POD_NAME)" 2380) }}
            # All members that there may ever be. The first ones begin the cluster, the others join it.
            - "--initial-cluster=\
              {{- range $i := until 7 }}
              {{ $name }}-{{ $i }}={{ include "quorate.url" (list $ $peer (printf "%s-%d" $name $i) 2380) }}{{ if lt $i 6 }},\{{ else }}"{{ end }}
              {{- end }}
            # At most 3, so that a cluster of 3 grows to 5 and 7 without restarts.
            - --quorate-expect={{ min .Values.replicaCount 3 }}
            - --initial-cluster-state={{ .Values.initialClusterState }}
            # Where more than three vote: for members that were scaled away and could not leave.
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
            - --trusted-ca-file=/etc/etcd/client/{{ $client.caFilename }}
            {{- end }}
            {{- if $peer.secureTransport }}
            - --peer-cert-file=/etc/etcd/peer/{{ $peer.certFilename }}
            - --peer-key-file=/etc/etcd/peer/{{ $peer.certKeyFilename }}
            - --peer-client-cert-auth
            - --peer-trusted-ca-file=/etc/etcd/peer/{{ $peer.caFilename }}
            # Clients have certificates of the same authority, without the members' names. The address behind a name may be a new one, or a node's.
            - --peer-skip-client-san-verification
            - --peer-cert-allowed-hostname={{ $name }}-0.{{ $name }}.$(POD_NAMESPACE).svc
            {{- end }}
            {{- if .Values.auth.rbac.create }}
            - --quorate-root-password-file=/etc/etcd/accounts/{{ .Values.auth.rbac.existingSecretPasswordKey }}
            {{- end }}
            {{- with include "quorate.restoreFrom" . }}
            - --quorate-restore-from={{ . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # Variables instead of flags, since `quorate leave`, `status` and `health` in the same container look here.
            - { name: ETCD_LISTEN_CLIENT_URLS, value: "http{{ if $client.secureTransport }}s{{ end }}://0.0.0.0:2379" }
            {{- if $client.secureTransport }}
            - { name: ETCD_CERT_FILE, value: /etc/etcd/client/{{ $client.certFilename }} }
            - { name: ETCD_KEY_FILE, value: /etc/etcd/client/{{ $client.certKeyFilename }} }
            {{- end }}
            {{- with include "quorate.userVariables" . }}{{ . | trim | nindent 12 }}{{ end }}
            {{- if include "quorate.restoreFrom" . }}
            {{- with .Values.backup.extraEnvVars }}{{ toYaml . | nindent 12 }}{{ end }}
            {{- end }}
            {{- with .Values.extraEnvVars }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- if include "quorate.restoreFrom" . }}
          {{- with include "quorate.bucketVariables" . }}{{ . | trim | nindent 10 }}{{ end }}
          {{- end }}
          lifecycle:
            preStop:
              exec:
                command: [quorate, leave, --if-scaled-down, --dial-timeout=30s, --command-timeout=100s]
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
          securityContext: {{- include "quorate.containerSecurity" . | nindent 12 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/etcd
            {{- if $client.secureTransport }}
            - { name: client-tls, mountPath: /etc/etcd/client, readOnly: true }
            {{- end }}
            {{- if $peer.secureTransport }}
            - { name: peer-tls, mountPath: /etc/etcd/peer, readOnly: true }
            {{- end }}
            {{- if .Values.auth.rbac.create }}
            - { name: accounts, mountPath: /etc/etcd/accounts, readOnly: true }
            {{- end }}
            {{- if include "quorate.restoreFrom" . }}
            - { name: temporary, mountPath: /var/tmp }
            {{- end }}
      {{- if or $client.secureTransport $peer.secureTransport .Values.auth.rbac.create (include "quorate.restoreFrom" .) (not .Values.persistence.enabled) }}
      volumes:
        {{- if $client.secureTransport }}
        - name: client-tls
          secret: { secretName: {{ include "quorate.certificateSecret" (list . $client) }} }
        {{- end }}
        {{- if $peer.secureTransport }}
        - name: peer-tls
          secret: { secretName: {{ include "quorate.certificateSecret" (list . $peer) }} }
        {{- end }}
        {{- if .Values.auth.rbac.create }}
        - name: accounts
          secret: { secretName: {{ include "quorate.passwordSecret" . }} }
        {{- end }}
        {{- if include "quorate.restoreFrom" . }}
        - { name: temporary, emptyDir: {} }
        {{- end }}
        {{- if not .Values.persistence.enabled }}
        - { name: data, emptyDir: {} }
        {{- end }}
      {{- end }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: {{- toYaml .Values.persistence.accessModes | nindent 10 }}
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
  {{- end }}
