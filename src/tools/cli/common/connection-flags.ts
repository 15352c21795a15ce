// etcdctl's connection flags, and the TLS files that they name. Separate from connection.ts, so that `quorate health`
// can use them without loading the gRPC client.

import { errorText } from '../../../base/index.ts'
import type { ClientTls } from '../../../client/index.ts'
import { type Flag, type FlagValues, boolFlag, durationFlag, textFlag } from './flags.ts'
import { badArguments } from './run.ts'
import { type Warn, readCaBundle, readCertAndKey } from '../../../trust/index.ts'

/** All connection flags except the endpoints and the keepalive interval. */
export const CONNECTION_FLAGS: readonly Flag[] = [
  textFlag('cacert', '', 'verify the certificate of the server using this CA bundle'),
  textFlag('cert', '', 'identify the client using this TLS certificate file'),
  textFlag('key', '', 'identify the client using this TLS key file'),
  textFlag('user', '', 'username[:password] for authentication (prompt if password is not supplied)'),
  textFlag('password', '', 'password for authentication (if this option is used, --user should not include one)'),
  boolFlag('insecure-skip-tls-verify', 'skip server certificate verification'),
  { name: 'insecure-transport', kind: 'bool', value: 'true', help: 'connect without TLS unless a TLS flag is given' },
  durationFlag('dial-timeout', '2s', 'timeout for connecting'),
  durationFlag('keepalive-timeout', '6s', 'timeout of a keepalive ping'),
]

/**
 * Returns the TLS settings, or undefined without TLS. Each call reads the files again, as certificates get renewed.
 * @throws CommandFailed
 */
export const tlsFromFlags = (flags: FlagValues, warn?: Warn): ClientTls | undefined => {
  const [caFile, certFile, keyFile] = [flags.text('cacert'), flags.text('cert'), flags.text('key')]
  const skipVerify = flags.isOn('insecure-skip-tls-verify')
  if (caFile + certFile + keyFile === '' && !skipVerify && flags.isOn('insecure-transport')) return undefined
  if ((certFile === '') !== (keyFile === ''))
    throw badArguments('KeyFile and CertFile must both be present: give --cert and --key')
  try {
    const ca = caFile === '' ? undefined : readCaBundle(caFile, warn)
    return { ca, ...(certFile !== '' && readCertAndKey(certFile, keyFile, warn)), skipVerify }
  } catch (error) {
    throw badArguments(errorText(error))
  }
}
