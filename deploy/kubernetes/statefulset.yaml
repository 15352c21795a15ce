---
# Source: quorate/templates/disruption-budget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: etcd
  labels:
    app.kubernetes.io/name: etcd
    quorate/cluster: etcd
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: etcd
      quorate/cluster: etcd

---
# Source: quorate/templates/access.yaml
# A stopping member reads the StatefulSet's replica count, and leaves the cluster if it was scaled away.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: etcd
  labels:
    app.kubernetes.io/name: etcd
    quorate/cluster: etcd
---
# Source: quorate/templates/bootstrap.yaml
# Number of members that bootstrap a cluster; later ones join.
# It is not part of the pod template, so that scaling restarts no member.
apiVersion: v1
kind: ConfigMap
metadata:
  name: etcd-bootstrap
  labels:
    app.kubernetes.io/name: etcd
    quorate/cluster: etcd
data:
  initial-members: "3"

---
# Source: quorate/templates/limits.yaml
# The limits file, which members reload. It exists without rules too, so that the first rule restarts no member.
apiVersion: v1
kind: ConfigMap
metadata:
  name: etcd-limits
  labels:
    app.kubernetes.io/name: etcd
    quorate/cluster: etcd
data:
  limits.yaml: |
    {}

---
# Source: quorate/templates/access.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: etcd
  labels:
    app.kubernetes.io/name: etcd
    quorate/cluster: etcd
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [etcd]
    verbs: [get]
---
# Source: quorate/templates/access.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: etcd
  labels:
    app.kubernetes.io/name: etcd
    quorate/cluster: etcd
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: etcd }
subjects:
  - { kind: ServiceAccount, name: etcd }

---
# Source: quorate/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: etcd
  labels:
    app.kubernetes.io/name: etcd
    quorate/cluster: etcd
spec:
  # Headless: gives each member a DNS name even before it is ready, so that the members can find each other.
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: etcd
    quorate/cluster: etcd
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
    - { name: metrics, port: 2381 }
---
# Source: quorate/templates/services.yaml
# For clients: http://etcd-client:2379 in the same namespace.
apiVersion: v1
kind: Service
metadata:
  name: etcd-client
  labels:
    app.kubernetes.io/name: etcd
    quorate/cluster: etcd
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: etcd
    quorate/cluster: etcd
  ports:
    - { name: client, port: 2379 }

---
# Source: quorate/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcd
  labels:
    app.kubernetes.io/name: etcd
    quorate/cluster: etcd
  # The checks of the next upgrade read these.
  annotations:
    quorate/chart: quorate
    quorate/members: "3"
    quorate/pod-template: "a63dfdf774087b827d5e05e152a6938df5391431aaf52d6735e5e89e8068f886"
spec:
  serviceName: etcd
  replicas: 3
  # A member is ready only with a quorum, so pods must not start one after the other.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: etcd
  template:
    metadata:
      labels:
        app.kubernetes.io/name: etcd
        quorate/cluster: etcd
    spec:
      serviceAccountName: etcd
      # Kubernetes would add variables such as ETCD_CLIENT_PORT for the service, and the server would read them as flags.
      enableServiceLinks: false
      # Leaving may take a while, for example when others leave too.
      terminationGracePeriodSeconds: 120
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: etcd
                    quorate/cluster: etcd
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: etcd
              quorate/cluster: etcd
      containers:
        - name: etcd
          image: registry.example/quorate:0.13.0
          imagePullPolicy: IfNotPresent
          command:
            - etcd
            - --name=$(POD_NAME)
            # The server creates this subdirectory: the volume's root has other permissions and may hold lost+found.
            - --data-dir=/var/lib/etcd/data
            - --advertise-client-urls=http://$(POD_NAME).etcd.$(POD_NAMESPACE).svc.cluster.local:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --initial-advertise-peer-urls=http://$(POD_NAME).etcd.$(POD_NAMESPACE).svc.cluster.local:2380
            # All possible members. The first ones bootstrap the cluster, the others join it.
            - "--initial-cluster=\
              etcd-0=http://etcd-0.etcd.$(POD_NAMESPACE).svc.cluster.local:2380,\
              etcd-1=http://etcd-1.etcd.$(POD_NAMESPACE).svc.cluster.local:2380,\
              etcd-2=http://etcd-2.etcd.$(POD_NAMESPACE).svc.cluster.local:2380,\
              etcd-3=http://etcd-3.etcd.$(POD_NAMESPACE).svc.cluster.local:2380,\
              etcd-4=http://etcd-4.etcd.$(POD_NAMESPACE).svc.cluster.local:2380,\
              etcd-5=http://etcd-5.etcd.$(POD_NAMESPACE).svc.cluster.local:2380,\
              etcd-6=http://etcd-6.etcd.$(POD_NAMESPACE).svc.cluster.local:2380"
            - --quorate-expect=$(INITIAL_MEMBERS)
            - --initial-cluster-state=auto
            # With more than three voters, removes members that were scaled away and could not leave.
            - --quorate-remove-after=1h
            - --initial-cluster-token=$(POD_NAMESPACE)-etcd
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --auto-compaction-mode=periodic
            - --auto-compaction-retention=1h
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: INITIAL_MEMBERS
              valueFrom: { configMapKeyRef: { name: etcd-bootstrap, key: initial-members } }
            # Variables instead of flags, since `quorate leave`, `status` and `health` in this container read them too.
            - { name: ETCD_LISTEN_CLIENT_URLS, value: "http://0.0.0.0:2379" }
            # A variable, since the image of an earlier release would exit on the flag.
            - { name: ETCD_QUORATE_LIMITS_FILE, value: /etc/quorate-limits/limits.yaml }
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
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          resources:
            requests:
              cpu: 250m
              memory: 512Mi
          volumeMounts:
            - name: data
              mountPath: /var/lib/etcd
            # The whole directory: Kubernetes does not update a file that is mounted with subPath.
            - { name: quorate-limits, mountPath: /etc/quorate-limits, readOnly: true }
      volumes:
        - { name: quorate-limits, configMap: { name: etcd-limits } }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: 8Gi
