// A cluster in memory that a real archiver can follow.

import { bucketOf } from '#src/backup/snapshot/index.ts'
import { Endpoints, type Link } from '#src/client/index.ts'
import type { Clock } from '#src/env/index.ts'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { EtcdError } from '#src/client/api.ts'
import { History, watchResponse } from './history.ts'

const CREATED = etcdserverpb.WatchResponseCodec.encode(messageOf(etcdserverpb.WatchResponse, { created: true }))

export class ModelCluster {
  readonly history = new History()
  isAuthEnabled = false
  /** Revision of the users and roles. */
  authRevision = 1
  /** False as in etcd 3.4. */
  hasAuthStatus = true
  snapshots = 0
  /** Runs before a snapshot takes its content. */
  onSnapshot = (): unknown => undefined
  readonly #id: bigint
  #connections = 0
  #wake = (): void => undefined

  constructor(id: bigint) {
    this.#id = id
  }

  toggle(keys: readonly string[]): void {
    this.history.toggle(keys)
    this.#wake()
  }

  /** Ends the watch before it sends another change. */
  restart(): void {
    this.#connections++
    this.#wake()
  }

  endpoints(clock: Clock): Endpoints {
    const unary = async (_: unknown, { name }: { name: string }): Promise<object> => {
      if (name === 'AuthStatus' && !this.hasAuthStatus) throw new EtcdError('UNIMPLEMENTED', 'unknown method')
      const header = { clusterId: this.#id, revision: this.history.revision }
      return { header, members: [], leases: [], authRevision: this.authRevision, enabled: this.isAuthEnabled }
    }
    const stream = (...call: Parameters<Link['stream']>) =>
      call[1].name === 'Watch' ? this.#watch(...call) : this.#snapshot()
    return new Endpoints(['http://model:2379'], {
      clock,
      stayAwake: () => () => undefined,
      dialTimeoutMs: 1000,
      timeoutMs: Infinity,
      linkTo: (endpoint) => ({ endpoint, unary, stream, close: () => undefined }) as unknown as Link,
    })
  }

  async *#snapshot(): AsyncGenerator<unknown> {
    this.snapshots++
    await this.onSnapshot()
    const revision = Buffer.alloc(8)
    revision.writeBigUInt64BE(BigInt(this.authRevision))
    const auth = bucketOf('auth', [
      { key: Buffer.from('authEnabled'), value: Uint8Array.of(Number(this.isAuthEnabled)) },
      { key: Buffer.from('authRevision'), value: revision },
    ])
    yield { blob: await this.history.snapshot(this.history.revision, undefined, [auth]) }
  }

  async *#watch(...[, method, request, { signal }]: Parameters<Link['stream']>): AsyncGenerator<unknown> {
    const decoded = (bytes: Uint8Array): unknown => method.response.decode(bytes, 0, bytes.length)
    const connection = this.#connections
    let next = (request as etcdserverpb.WatchRequest).createRequest!.startRevision
    signal?.addEventListener('abort', () => this.#wake())
    yield decoded(CREATED)
    while (connection === this.#connections && signal?.aborted !== true) {
      if (next <= this.history.revision) yield decoded(watchResponse(this.history.events(next++), false))
      else await new Promise<void>((resolve) => (this.#wake = resolve))
    }
  }
}
