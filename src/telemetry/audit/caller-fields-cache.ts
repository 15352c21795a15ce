// Caches the *head* of an audit line, the JSON fields for the method and the caller, per connection and method.

import type { ServerCall, CallMetadata, Caller } from '../../env/index.ts'
import { ascii } from './line-writer.ts'
import { jsonFieldText } from './line.ts'
import type { AuditKind } from './audited-arguments.ts'

/** Number of remembered clients; at the limit all are forgotten. */
const CLIENTS_MAX = 4096
/** Number of methods that are remembered for a client. */
const HEADS_MAX = 4

interface ClientFields {
  /** Metadata of the last call. The same object means the same connection and headers. */
  metadata: CallMetadata
  readonly via: string
  readonly user: string | undefined
  readonly certificate: string | undefined
  readonly agent: string | undefined
  readonly fields: string
  readonly heads: { readonly method: string; readonly kind: AuditKind; readonly bytes: Uint8Array }[]
}

export class CallerFieldsCache {
  readonly #via: string | undefined
  /** Clients by address. */
  readonly #clients = new Map<string, ClientFields>()

  /** If `via` is given, it overrides the field `via` in the lines of all calls. */
  constructor(via: string | undefined) {
    this.#via = via
  }

  of(method: string, kind: AuditKind, call: ServerCall, caller: Caller | undefined): Uint8Array {
    const client = this.#clientOf(call, caller?.kind === 'user' ? caller.name : undefined)
    for (const head of client.heads) if (head.method === method && head.kind === kind) return head.bytes
    const bytes = ascii(`,"call":"${method}","kind":"${kind}"${client.fields}`)
    if (client.heads.unshift({ method, kind, bytes }) > HEADS_MAX) client.heads.pop()
    return bytes
  }

  #clientOf(call: ServerCall, user: string | undefined): ClientFields {
    const { metadata, peer } = call
    const known = this.#clients.get(peer)
    if (known?.metadata === metadata && known.user === user) return known
    const via = this.#via ?? call.via ?? 'grpc'
    const certificate = call.commonName
    const agent = metadata.get('user-agent')
    if (known?.via === via && known.user === user && known.certificate === certificate && known.agent === agent) {
      known.metadata = metadata
      return known
    }
    const named = Object.entries({ via, user, certificate, address: peer, agent })
    const fields = named.map(([name, value]) => jsonFieldText(name, value)).join('')
    const client = { metadata, via, user, certificate, agent, fields, heads: [] }
    if (this.#clients.size >= CLIENTS_MAX) this.#clients.clear()
    this.#clients.set(peer, client)
    return client
  }
}
