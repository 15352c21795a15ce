// Ties the paths of a configuration to the current directory, which the embedding program may leave at any time.

import { isAbsolute, resolve, sep } from 'node:path'
import type { ServerConfig } from '../config/index.js'

const TLS_FILES = ['certFile', 'keyFile', 'clientCertFile', 'clientKeyFile', 'trustedCaFile', 'crlFile'] as const
const DIRECTORIES = ['dataDir', 'memberDir', 'walDir', 'snapDir'] as const

/** URLs keep their spelling, also those of sockets: clients are told them, and a socket's path has a short limit. */
export function withAbsolutePaths(config: ServerConfig, isInMemory: boolean): ServerConfig {
  const { flags, tls, discovery, authToken, audit, restoreFrom } = config
  // A server without files also starts in a directory that has been removed.
  const hasFiles = !isInMemory || tls.client.autoTls || tls.peer.autoTls
  return {
    ...absoluteIn(config, [...(hasFiles ? DIRECTORIES : []), 'encryptionKeys']),
    flags: absoluteIn(flags, ['quorate-limits-file', 'quorate-root-password-file']),
    tls: { ...tls, client: absoluteIn(tls.client, TLS_FILES), peer: absoluteIn(tls.peer, TLS_FILES) },
    discovery: absoluteIn(discovery, ['certFile', 'keyFile', 'caFile']),
    authToken: authToken.kind === 'jwt' ? absoluteIn(authToken, ['publicKeyFile', 'privateKeyFile']) : authToken,
    audit: audit && 'file' in audit.output ? { ...audit, output: absoluteIn(audit.output, ['file']) } : audit,
    restoreFrom: restoreFrom.startsWith('s3://') ? restoreFrom : absolute(restoreFrom),
  }
}

const absoluteIn = <Name extends string, T extends Record<Name, string>>(settings: T, names: readonly Name[]): T => ({
  ...settings,
  ...Object.fromEntries(names.map((name) => [name, absolute(settings[name])])),
})

/** Follows no link: a certificate is often renewed by changing one. */
function absolute(path: string): string {
  if (path === '' || isAbsolute(path)) return path
  // `resolve` would drop `link/..`, which leads to the parent of the link's target.
  return path.split(sep).includes('..') ? resolve() + sep + path : resolve(path)
}
