# Values of the chart. Where Bitnami's chart for etcd has a value for the same thing, it has the same name here.

# Members. `kubectl scale` changes the number too. At most 7; an even number bears no more failures than the one below it.
replicaCount: 3
# auto bootstraps a cluster when no member has data. join never does, and never restores a backup: set it after the first start.
initialClusterState: auto

image:
  registry: registry.example
  repository: quorate
  tag: '' # default: the version of the chart
  pullPolicy: IfNotPresent
  pullSecrets: [] # names

# Name of all objects; default: the name of the release. Several clusters of a namespace have several names.
fullnameOverride: ''
# Domain of the Kubernetes cluster.
clusterDomain: cluster.local

auth:
  rbac:
    # Creates the user root and switches authentication on, in a cluster without users. A cluster with users keeps them and their passwords.
    create: false
    rootPassword: '' # default: a random one, in the secret NAME, key etcd-root-password
    existingSecret: '' # a secret of yours instead
    existingSecretPasswordKey: etcd-root-password
  # The client port.
  client:
    secureTransport: false
    enableAuthentication: false # only clients with a certificate
    # A secret with the members' certificate, its key and the authority. Default: the chart makes them, or cert-manager.
    existingSecret: ''
    certFilename: tls.crt
    certKeyFilename: tls.key
    caFilename: ca.crt
  # Between members. Choose before the first start: a running cluster keeps its addresses.
  peer:
    secureTransport: false
    existingSecret: ''
    certFilename: tls.crt
    certKeyFilename: tls.key
    caFilename: ca.crt

# Asks cert-manager for the certificates that `auth` needs.
certManager:
  enabled: false
  issuerRef: { name: '', kind: Issuer }

persistence:
  enabled: true # false: a member that restarts on another node begins with an empty disk
  storageClass: '' # default: the cluster's
  accessModes: [ReadWriteOnce]
  size: 8Gi

# A member sizes its caches from limits.memory, else from the node's memory. A limit of 512Mi holds 600,000 keys of 4 KiB.
resources:
  requests: { cpu: 250m, memory: 512Mi }

# Each flag of the server has a variable, for example { name: ETCD_QUOTA_BACKEND_BYTES, value: '8589934592' }.
extraEnvVars: []
autoCompactionMode: periodic
autoCompactionRetention: 1h

serviceAccount:
  annotations: {} # for example the role that may use the bucket
podAnnotations: {}
podLabels: {}
priorityClassName: ''
nodeSelector: {}
tolerations: []
# Members keep away from each other's nodes: soft, or hard, which leaves a member without a node of its own waiting.
podAntiAffinityPreset: soft
affinity: {} # replaces podAntiAffinityPreset
# Default: as even as possible over zones.
topologySpreadConstraints: []

pdb:
  create: true
  maxUnavailable: 1

metrics:
  # Both need the objects of the Prometheus operator.
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {} # by which your Prometheus selects
  prometheusRule:
    enabled: false
    labels: {}

# A continuous backup: docs/backup.md.
backup:
  to: '' # s3://bucket/prefix
  existingSecret: '' # its keys are variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
  extraEnvVars: [] # for example AWS_REGION
  fullEvery: 24h
  keep: 168h
  resources:
    requests: { cpu: 50m, memory: 256Mi }

restore:
  # When no member has data, the cluster begins with the newest state of an archive.
  enabled: true
  from: '' # default: backup.to
