// Advice of `quorate status` for a port that it has dialled without TLS, and that wants TLS.

import { existsSync } from 'node:fs'
import { connect } from 'node:tls'
import { memberAddress, parseEndpoint } from '../../../base/index.ts'

/** Usual paths of CA, certificate and key, to suggest: from `quorate cert create`, on a member, and under kubeadm. */
const USUAL_FILES = [
  ['pki', 'root'],
  ['deploy/certificates', 'root'],
  ['/etc/quorate', 'server'],
  ['/etc/kubernetes/pki/etcd', 'healthcheck-client'],
].map(([directory, name]) => ['ca.crt', `${name}.crt`, `${name}.key`].map((file) => `${directory}/${file}`))

/** Returns advice on the flags to use if the port speaks TLS, else undefined. `hasFiles`: TLS flags were given. */
export async function tlsAdvice(endpoint: string, hasFiles: boolean, timeoutMs: number): Promise<string | undefined> {
  const { target, fileName } = parseEndpoint(endpoint)
  const url = `https://${target}`
  if (fileName !== undefined || !URL.canParse(url) || !(await speaksTls(url, timeoutMs))) return undefined
  if (hasFiles) return `the port wants TLS; use --endpoints=${url}`
  const found = USUAL_FILES.find((files) => files.every((file) => existsSync(file)))
  const [ca, cert, key] = found ?? ['CA_FILE', 'CERT_FILE', 'KEY_FILE']
  return `the port wants TLS; run: quorate status --endpoints=${url} --cacert=${ca} --cert=${cert} --key=${key}`
}

/** Tries a TLS handshake; a TLS alert counts as yes too. No data is sent, so the server need not be verified. */
function speaksTls(url: string, timeoutMs: number): Promise<boolean> {
  const socket = connect({ ...memberAddress(url).socket, rejectUnauthorized: false, timeout: timeoutMs })
  return new Promise<boolean>((resolve) => {
    socket.on('secureConnect', () => resolve(true)).on('timeout', () => resolve(false))
    socket.on('error', ({ message }: Error) => resolve(/\balert\b/.test(message)))
  }).finally(() => socket.destroy())
}
