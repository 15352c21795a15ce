// Answers MemberList with proxies instead of members. With `--resolver-prefix`, each proxy registers under a key in the
// format of Go's `clientv3/naming/endpoints`, so that etcd's proxies and ours list each other:
//
//   <prefix>/<address>   {"Op":0,"Addr":"<address>","Metadata":"{\"name\":\"<host name>\"}"}

import { encodeLosslessText, etcdserverpb, messageOf, decodeLosslessText, valueOf } from '../../proto/index.ts'
import { type ProxySessionParts, holdLease, callAsProxy } from './proxy-session-lease.ts'

const { KVService, Member, MemberListResponse, PutRequest, RangeRequest } = etcdserverpb
const LIST_MS = 1000

export interface ProxyRegistration {
  readonly hostName: string
  /** Address under which clients reach this proxy. */
  readonly address: string
  /** Prefix of the registrations. If it is empty, the proxy does not register, and lists only itself. */
  readonly prefix: string
  readonly ttlSeconds: number
}

export class ProxyRegistry {
  readonly #parts: ProxySessionParts
  readonly #own: ProxyRegistration
  /** Result of the last read; it serves while the cluster does not respond. */
  #known: etcdserverpb.Member[] = []

  constructor(parts: ProxySessionParts, own: ProxyRegistration) {
    this.#parts = parts
    this.#own = own
  }

  /** Keeps this proxy registered. Resolves when it has stopped. */
  async run(): Promise<void> {
    const { upstream, logger } = this.#parts
    const { hostName, address, prefix, ttlSeconds } = this.#own
    if (prefix === '') return
    const key = encodeLosslessText(`${prefix}/${address}`)
    const value = encodeLosslessText(
      JSON.stringify({ Op: 0, Addr: address, Metadata: JSON.stringify({ name: hostName }) }),
    )
    await holdLease(this.#parts, ttlSeconds, async ({ id }) => {
      const request = messageOf(PutRequest, { key, value, lease: id })
      await callAsProxy(this.#parts, (caller) => upstream.unary(KVService, KVService.methods.put, request, caller))
      logger.info('registered session with lease', { addr: address, 'lease-ttl': ttlSeconds })
    })
  }

  async list(): Promise<etcdserverpb.MemberListResponse> {
    const { hostName, address, prefix } = this.#own
    if (prefix !== '') await this.#read(prefix)
    const members =
      this.#known.length > 0 ? this.#known : [messageOf(Member, { name: hostName, clientUrls: [address] })]
    return messageOf(MemberListResponse, { members })
  }

  async #read(prefix: string): Promise<void> {
    const { upstream, logger } = this.#parts
    const request = messageOf(RangeRequest, {
      key: encodeLosslessText(`${prefix}/`),
      rangeEnd: encodeLosslessText(`${prefix}0`),
      serializable: true,
    })
    try {
      const { kvs } = await callAsProxy(
        this.#parts,
        (caller) => upstream.unary(KVService, KVService.methods.range, request, caller),
        LIST_MS,
      )
      this.#known = kvs.flatMap((kv) => parseProxyRegistration(valueOf(kv)) ?? [])
    } catch (error) {
      logger.debug('failed to read the registered proxies', { prefix, error })
    }
  }
}

/** Returns undefined for a value that is not a registration. */
export function parseProxyRegistration(value: Uint8Array): etcdserverpb.Member | undefined {
  try {
    const { Addr, Metadata } = JSON.parse(decodeLosslessText(value)) as Record<string, unknown>
    const { name } = JSON.parse(String(Metadata)) as Record<string, unknown>
    return typeof Addr === 'string' && typeof name === 'string'
      ? messageOf(Member, { name, clientUrls: [Addr] })
      : undefined
  } catch {
    return undefined
  }
}
