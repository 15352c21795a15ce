// Control-plane nodes as kubeadm leaves them, as far as etcd is concerned: certificates, the manifest of etcd's static
// pod, and a replacement for the kubelet, which runs real etcd while the manifest exists.
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { stringify } from 'yaml'
import { mustFindTool } from '../support/repository.ts'
import type { Workbench } from '../support/workbench.ts'
import { HEALTHY, Machine } from './machine.ts'

export interface Node {
  readonly name: string
  readonly address: string
}

const PKI = '/etc/kubernetes/pki/etcd'
const MANIFEST = '/etc/kubernetes/manifests/etcd.yaml'

/** The manifest that kubeadm writes for etcd 3.5. */
export const manifestOf = ({ name, address }: Node, cluster: readonly Node[]): string => {
  const [client, peer] = [`https://${address}:2379`, `https://${address}:2380`]
  const flags = {
    'advertise-client-urls': client,
    'cert-file': `${PKI}/server.crt`,
    'client-cert-auth': 'true',
    'data-dir': '/var/lib/etcd',
    'experimental-initial-corrupt-check': 'true',
    'experimental-watch-progress-notify-interval': '5s',
    'initial-advertise-peer-urls': peer,
    'initial-cluster': cluster.map((node) => `${node.name}=https://${node.address}:2380`).join(),
    'key-file': `${PKI}/server.key`,
    'listen-client-urls': `https://127.0.0.1:2379,${client}`,
    'listen-metrics-urls': 'http://127.0.0.1:2381',
    'listen-peer-urls': peer,
    name,
    'peer-cert-file': `${PKI}/peer.crt`,
    'peer-client-cert-auth': 'true',
    'peer-key-file': `${PKI}/peer.key`,
    'peer-trusted-ca-file': `${PKI}/ca.crt`,
    'snapshot-count': '10000',
    'trusted-ca-file': `${PKI}/ca.crt`,
  }
  const mounts = { 'etcd-data': '/var/lib/etcd', 'etcd-certs': PKI }
  const container = {
    command: ['etcd', ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)],
    image: 'registry.k8s.io/etcd:3.5.30-0',
    name: 'etcd',
    volumeMounts: Object.entries(mounts).map(([name, mountPath]) => ({ mountPath, name })),
  }
  return stringify({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {
      annotations: { 'kubeadm.kubernetes.io/etcd.advertise-client-urls': client },
      labels: { component: 'etcd', tier: 'control-plane' },
      name: 'etcd',
      namespace: 'kube-system',
    },
    spec: {
      containers: [container],
      hostNetwork: true,
      priorityClassName: 'system-node-critical',
      volumes: Object.entries(mounts).map(([name, path]) => ({ hostPath: { path, type: 'DirectoryOrCreate' }, name })),
    },
  })
}

/** Checks more often than a kubelet. Stops a pod without a manifest, and restarts one that has ended by itself. */
const KUBELET = `while sleep 0.2; do
  if [ -f ${MANIFEST} ]; then
    if [ -z "\${pod-}" ] || ! kill -0 $pod 2>/dev/null; then
      $(sed -nE 's/^ *- (etcd|--.*)$/\\1/p' ${MANIFEST}) >>/var/log/etcd.log 2>&1 &
      pod=$!
    fi
  elif [ -n "\${pod-}" ]; then
    kill $pod || true
    wait $pod || true
    pod=''
  fi
done`

/** Variables with which etcdctl on a node reaches its member. */
export const ETCDCTL = {
  ETCDCTL_ENDPOINTS: 'https://127.0.0.1:2379',
  ETCDCTL_CACERT: `${PKI}/ca.crt`,
  ETCDCTL_CERT: `${PKI}/healthcheck-client.crt`,
  ETCDCTL_KEY: `${PKI}/healthcheck-client.key`,
}

/**
 * Runs `kubeadm init` on the first node, `kubeadm join --control-plane` on the others. Resolves with a healthy cluster.
 */
export const startControlPlane = async (workbench: Workbench, nodes: readonly Node[]): Promise<Machine[]> => {
  const machines = await Machine.startNetwork(
    workbench,
    nodes.map(({ address }) => address),
  )
  const names = nodes.map(({ name, address }) => `${name}=${address}`)
  await machines[0]!.run(
    `mkdir -p /etc/kubernetes\nquorate cert create --dir /etc/kubernetes/made --client client ${names.join(' ')}`,
  )
  const made = (file: string): string => machines[0]!.path(`/etc/kubernetes/made/${file}`)
  const each = (run: (machine: Machine, i: number) => Promise<unknown>): Promise<unknown> =>
    Promise.all(machines.map(run))
  await each(async (machine, i) => {
    for (const directory of [PKI, '/etc/default', '/etc/systemd/system']) {
      mkdirSync(machine.path(directory), { recursive: true })
    }
    for (const end of ['crt', 'key']) {
      for (const pair of ['server', 'peer']) {
        cpSync(made(`${nodes[i]!.name}/${pair}.${end}`), machine.path(`${PKI}/${pair}.${end}`))
      }
      cpSync(made(`ca.${end}`), machine.path(`${PKI}/ca.${end}`))
      cpSync(made(`client.${end}`), machine.path(`${PKI}/healthcheck-client.${end}`))
    }
    mkdirSync(machine.path(dirname(MANIFEST)))
    writeFileSync(machine.path(MANIFEST), manifestOf(nodes[i]!, nodes))
    await machine.begin(`PATH=${dirname(mustFindTool('etcd', '3.5'))}:$PATH\n${KUBELET}`)
  })
  await each((machine) => machine.run(HEALTHY, ETCDCTL))
  // Members that join one after the other have a list of the earlier ones. With data, etcd ignores it.
  for (const [i, machine] of machines.entries()) {
    writeFileSync(machine.path(MANIFEST), manifestOf(nodes[i]!, nodes.slice(0, i + 1)))
  }
  return machines
}
