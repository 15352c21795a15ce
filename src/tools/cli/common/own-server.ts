// Finds the server that the variables of this environment configure, for commands that are given no endpoint.

import { readFileSync } from 'node:fs'
import type { ClientOptions } from '../../../client/index.js'
import { type Environment, ownPair, ownUrl } from '../health.js'
import type { FlagValues } from './flags.js'

const LISTENERS = ['ETCD_LISTEN_CLIENT_URLS']
const TLS_FLAGS = ['cacert', 'cert', 'insecure-skip-tls-verify']

type Connection = Omit<ClientOptions, 'endpoint'>

export interface OwnServer {
  readonly own: ClientOptions
  /** Connection to the other members. */
  readonly others: Connection
  /** True if `others` lacks the user, because no CA can verify them. They then only serve their HTTP endpoints. */
  readonly isAnonymous?: boolean
}

/**
 * As `quorate health` does, uses the server's own certificate where the flags name none. That of the server itself is not
 * checked, since it need not name the loopback. Those of others are, by the server's authority; without one, no password
 * is sent to them.
 */
export const ownServer = (connection: Connection, flags: FlagValues, env: Environment = process.env): OwnServer => {
  const endpoint = ownUrl(env, LISTENERS)
  const isSecure = /^(?:http|unix)s:/.test(endpoint)
  if (!isSecure || TLS_FLAGS.some((name) => flags.isGiven(name))) {
    return { own: { ...connection, endpoint }, others: connection }
  }
  const unchecked = { ...ownPair(env), skipVerify: true }
  const { ETCD_TRUSTED_CA_FILE: authority } = env
  return {
    own: { ...connection, endpoint, tls: unchecked },
    others: authority
      ? { ...connection, tls: { ...ownPair(env), ca: readFileSync(authority) } }
      : { ...connection, tls: unchecked, user: undefined },
    isAnonymous: !authority && connection.user !== undefined,
  }
}
