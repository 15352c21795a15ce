# Three instances that are their own cluster. Create the Secret `web-cluster` first, as README.md says. It is not in this
# file, so that nobody deploys a published secret, and applying the file again does not replace yours.

# Gives each pod its stable name, such as web-0.web.
apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  clusterIP: None
  # A pod becomes ready only after it has reached the others, so their names must resolve before that.
  publishNotReadyAddresses: true
  selector: { app: web }
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
---
# Sends the users' requests to the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: web-http
spec:
  selector: { app: web }
  ports:
    - { name: http, port: 80, targetPort: http }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: web
spec:
  serviceName: web
  # As many as PEERS lists. Further instances belong in a Deployment, without ADDRESS and without a volume.
  replicas: 3
  # By default, web-1 would wait until web-0 is ready, which waits for web-1. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: web }
  template:
    metadata:
      labels: { app: web }
    spec:
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        # Otherwise each start would open the member's private files to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      # Two members on one node would fail together, and take the quorum with them.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: web }
      containers:
        - name: web
          image: example-service:1
          env:
            - name: POD
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - { name: ADDRESS, value: $(POD).web }
            - { name: HOST, value: $(POD).web }
            - { name: PEERS, value: 'web-0.web,web-1.web,web-2.web' }
            - name: CLUSTER_SECRET
              valueFrom:
                secretKeyRef: { name: web-cluster, key: secret }
          ports:
            - { name: http, containerPort: 8080 }
          # The port opens when `startMember` has resolved, so an update goes on only when this member votes again.
          readinessProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 5
            timeoutSeconds: 5
          # Never gives up, and holds the liveness probe back: a restart does not help a pod that waits for the others.
          startupProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 2
            failureThreshold: 2147483647
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            # The member plans with a quarter of the limit.
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 8Gi }
---
# Draining nodes must leave two of the three members running.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: web
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: web }
