import { parse } from 'yaml'
import { example } from '../docs/examples.js'

/** Sets of values for the chart, by the name of what they ask for. */
export const VALUES: Readonly<Record<string, object>> = {
  defaults: {},
  'the example of docs/containers.md': parse(example('docs/containers.md', 'image:')) as object,
  'certificates of its own authority, and accounts': {
    replicaCount: 5,
    auth: {
      rbac: { create: true },
      client: { secureTransport: true, enableAuthentication: true },
      peer: { secureTransport: true },
    },
  },
  'certificates of cert-manager': {
    auth: { client: { secureTransport: true }, peer: { secureTransport: true } },
    certManager: { enabled: true, issuerRef: { name: 'authority', kind: 'ClusterIssuer' } },
  },
  'given secrets': {
    auth: {
      rbac: { create: true, existingSecret: 'given', existingSecretPasswordKey: 'password' },
      client: { secureTransport: true, existingSecret: 'given', certFilename: 'cert.pem', certKeyFilename: 'key.pem' },
      peer: { secureTransport: true, existingSecret: 'given' },
    },
  },
  'a backup, and metrics': {
    backup: {
      to: 's3://backups/etcd',
      existingSecret: 'bucket',
      extraEnvVars: [{ name: 'AWS_REGION', value: 'eu-central-1' }],
    },
    metrics: {
      serviceMonitor: { enabled: true, labels: { release: 'prometheus' } },
      prometheusRule: { enabled: true },
    },
  },
  'pods to taste': {
    fullnameOverride: 'store',
    initialClusterState: 'join',
    replicaCount: 1,
    image: { registry: '', repository: 'quorate', tag: 'x', pullPolicy: 'Always', pullSecrets: ['registry'] },
    persistence: { enabled: false },
    resources: { limits: { memory: '2Gi' } },
    extraEnvVars: [{ name: 'ETCD_QUOTA_BACKEND_BYTES', value: '8589934592' }],
    autoCompactionMode: 'revision',
    autoCompactionRetention: '1000',
    serviceAccount: { annotations: { role: 'backup' } },
    podAnnotations: { a: 'b' },
    podLabels: { c: 'd' },
    priorityClassName: 'system-cluster-critical',
    nodeSelector: { disk: 'fast' },
    tolerations: [{ key: 'etcd', operator: 'Exists' }],
    podAntiAffinityPreset: 'hard',
    topologySpreadConstraints: [
      { topologyKey: 'rack', maxSkew: 1, whenUnsatisfiable: 'DoNotSchedule', labelSelector: {} },
    ],
    pdb: { create: false },
    restore: { from: 's3://backups/other' },
  },
}
