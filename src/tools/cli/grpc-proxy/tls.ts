// TLS of the proxy, toward clients and toward members. Replaced files take effect without a restart.

import { X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import { DEFAULT_CIPHERS } from 'node:tls'
import type { Logger } from '../../../env/index.ts'
import { systemClock } from '../../../host/index.ts'
import {
  type PeerDialTls,
  type TlsMaterial,
  type TlsSettings,
  logTlsReload,
  trustedCas,
  opensslCiphers,
  RevocationFile,
  warnOfWeakKeys,
  selfSignedPair,
  tlsFiles,
  withOpenConnections,
} from '../../../net/index.ts'
import type { FlagValues } from '../common/flags.ts'

/**
 * Returns the TLS settings of the listener for clients; undefined without TLS.
 * @throws Error when files cannot be used
 */
export async function listenTls(flags: FlagValues, host: string, logger: Logger): Promise<TlsSettings | undefined> {
  const [caFile, crlFile] = [flags.text('trusted-ca-file'), flags.text('client-crl-file')]
  if (crlFile !== '' && caFile === '') logger.warn('--client-crl-file has no effect without --trusted-ca-file')
  let files = { certFile: flags.text('cert-file'), keyFile: flags.text('key-file') }
  if (caFile + files.certFile + files.keyFile === '') {
    if (!flags.isOn('auto-tls')) return undefined
    const directory = join(flags.text('data-dir'), 'fixtures', 'proxy')
    const validityYears = flags.count('self-signed-cert-validity')
    files = await selfSignedPair({ directory, hosts: [host], validityYears }, { clock: systemClock, logger })
  }
  return {
    material: pairOf(files.certFile, files.keyFile, logger),
    clientCas: caFile === '' ? undefined : casOf(caFile, logger),
    requireClientCert: caFile !== '',
    minVersion: flags.text('tls-min-version') === 'TLS1.3' ? 'TLSv1.3' : 'TLSv1.2',
    maxVersion: flags.text('tls-max-version') === 'TLS1.2' ? 'TLSv1.2' : 'TLSv1.3',
    ciphers: opensslCiphers(flags.list('listen-cipher-suites')),
    revoked: crlFile === '' ? undefined : new RevocationFile(crlFile),
    allowedCommonNames: [],
    allowedHostnames: [],
    clientNames: undefined,
  }
}

export interface MemberTls {
  readonly settings: PeerDialTls
  /** Whether a flag asks for TLS: endpoints without a scheme then use it. */
  readonly isWanted: boolean
}

/** @throws Error when files cannot be used */
export function memberTls(flags: FlagValues, logger: Logger): MemberTls {
  const [caFile, certFile, keyFile] = [flags.text('cacert'), flags.text('cert'), flags.text('key')]
  const skipVerify = flags.isOn('insecure-skip-tls-verify')
  if (skipVerify) logger.warn('certificates of members are not verified (--insecure-skip-tls-verify)')
  const cas = caFile === '' ? undefined : casOf(caFile, logger)
  const pair =
    certFile + keyFile === '' ? undefined : withoutCommonName(pairOf(certFile, keyFile, logger), certFile, logger)
  // Load the certificate now, so that one with a common name fails the start, and not the first connection.
  pair?.()
  return {
    settings: withOpenConnections(dialing(pair, cas, !skipVerify), { revoked: undefined, clock: systemClock, logger }),
    isWanted: caFile + certFile + keyFile !== '' || skipVerify,
  }
}

/** TLS for the proxy's health check of itself, which sends nothing secret and so accepts any certificate. */
export const selfCheckTls = ({ material }: TlsSettings): PeerDialTls => dialing(material, undefined, false)

const dialing = (material: PeerDialTls['material'], cas: PeerDialTls['cas'], verifyServer: boolean): PeerDialTls => ({
  material,
  cas,
  verifyServer,
  serverName: undefined,
  minVersion: 'TLSv1.2',
  maxVersion: 'TLSv1.3',
  ciphers: DEFAULT_CIPHERS,
  allowedCommonNames: [],
  allowedHostnames: [],
})

function pairOf(certFile: string, keyFile: string, logger: Logger): () => TlsMaterial {
  if (certFile === '' || keyFile === '') {
    throw new Error(`KeyFile and CertFile must both be present[key: ${keyFile}, cert: ${certFile}]`)
  }
  const pair = tlsFiles(certFile, keyFile, logger)
  warnOfWeakKeys(logger, certFile, pair().cert)
  return pair
}

function casOf(caFile: string, logger: Logger): ReturnType<typeof trustedCas> {
  const cas = trustedCas(caFile, logger)
  warnOfWeakKeys(logger, caFile, cas())
  return cas
}

/**
 * Refuses a certificate with a common name, also when its file is replaced later. Members would treat every client of
 * the proxy that sends no token as the user with that name.
 */
function withoutCommonName(pair: () => TlsMaterial, certFile: string, logger: Logger): () => TlsMaterial {
  let good: TlsMaterial | undefined
  return () => {
    const now = pair()
    const name = /(?:^| \+ )CN=(.+)$/m.exec(new X509Certificate(now.cert).subject)?.[1]
    if (name === undefined) return (good = now)
    const error = new Error(`cert has non empty Common Name (${name}): ${certFile}`)
    if (good === undefined) throw error
    logTlsReload(logger, [certFile], error)
    return good
  }
}
