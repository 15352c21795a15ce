// A member with a scripted history and leases, for tests of the archiver's calls.

import { keyOf, leaseId } from '#src/base/index.ts'
import type { Endpoint } from '#src/client/index.ts'
import { encodeKeyValue, etcdserverpb, messageOf, mvccpb } from '#src/proto/index.ts'

export const putEvent = (key: string, revision: number, lease = 0n): Uint8Array => {
  const kv = encodeKeyValue(keyOf(Buffer.from(key)), revision, revision, 1, Buffer.from('v'), leaseId(lease))
  return mvccpb.EventCodec.encode(messageOf(mvccpb.Event, { kv }))
}

export class ScriptedMember {
  clusterId = 0xcn
  revision = 1
  connection = {}
  readonly leases = new Map<bigint, number>()
  /** Names of the methods that were called, with the ID of a lease. */
  readonly calls: string[] = []
  /** Number of open watches. */
  watches = 0
  readonly #responses: Partial<etcdserverpb.WatchResponse>[] = []
  #wake = (): void => undefined

  /** Queues responses for the open watch, or for the next one. */
  send(...responses: Partial<etcdserverpb.WatchResponse>[]): void {
    this.#responses.push(...responses)
    this.#wake()
  }

  endpoint(isGiven: boolean): Endpoint {
    const unary = async (_: unknown, { name }: { name: string }, { id }: { id?: bigint }) => {
      this.calls.push(id === undefined ? name : `${name} ${id}`)
      return {
        header: { clusterId: this.clusterId, revision: this.revision },
        members: [],
        leases: [...this.leases.keys()].map((id) => ({ id })),
        grantedTtl: this.leases.get(id!) ?? 0,
      }
    }
    const stream = this.#watch.bind(this)
    return { url: 'http://a:1', isGiven, connection: () => this.connection, unary, stream } as unknown as Endpoint
  }

  async *#watch(...[, method, , { signal, onBytes } = {}]: Parameters<Endpoint['stream']>): AsyncGenerator<unknown> {
    this.calls.push(method.name)
    this.watches++
    this.#responses.unshift({ created: true })
    signal?.addEventListener('abort', () => this.#wake())
    try {
      for (;;) {
        signal?.throwIfAborted()
        const next = this.#responses.shift()
        if (next === undefined) {
          await new Promise<void>((resolve) => (this.#wake = resolve))
          continue
        }
        // Only the responses of the test count, so a watch without any is silent from its start.
        if (next.created !== true) onBytes?.()
        const bytes = etcdserverpb.WatchResponseCodec.encode(messageOf(etcdserverpb.WatchResponse, next))
        yield method.response.decode(bytes, 0, bytes.length)
      }
    } finally {
      this.watches--
    }
  }
}
