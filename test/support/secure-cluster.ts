// A cluster whose clients and members authenticate with certificates.
import type { CertificateLab } from '#support/net/tls/certificates.ts'
import type { Cluster } from './cluster.ts'
import type { ClusterStartOptions, Workbench } from './workbench.ts'

/** Writes `ca.crt`, `client.crt` and `client.key` for clients to the laboratory. */
export const startSecureCluster = (
  workbench: Workbench,
  lab: CertificateLab,
  options: ClusterStartOptions,
): Promise<Cluster> => workbench.startCluster(secured(lab, options))

/** Adds certificates to the options of a cluster, as `startSecureCluster` does. */
export const secured = (lab: CertificateLab, { flags = [], ...options }: ClusterStartOptions): ClusterStartOptions => {
  lab.createCa('ca')
  for (const name of ['server', 'peer']) lab.certificate('ca', name)
  lab.certificate('ca', 'client', { usage: 'clientAuth' })
  const [ca, server, peer] = ['ca', 'server', 'peer'].map((name) => lab.path(name))
  return {
    kind: 'quorate',
    ...options,
    peerScheme: 'https',
    clientTls: { ca: lab.read('ca.crt'), cert: lab.read('client.crt'), key: lab.read('client.key') },
    flags: [
      ...['--cert-file', `${server}.crt`, '--key-file', `${server}.key`],
      ...['--client-cert-auth', '--trusted-ca-file', `${ca}.crt`],
      ...['--peer-cert-file', `${peer}.crt`, '--peer-key-file', `${peer}.key`],
      ...['--peer-client-cert-auth', '--peer-trusted-ca-file', `${ca}.crt`],
      ...flags,
    ],
  }
}
