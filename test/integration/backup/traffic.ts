// Random writes by one client, which the model follows. Every transaction puts the key `mark`, which shows whether one
// without a response was applied.

import type { SeededRandom } from '#support/base.ts'
import type { GrpcClient } from '../../support/grpc-client.ts'
import type { LeaseGrantResponse, RangeResponse, TxnResponse } from '../../support/messages.ts'
import { waitFor } from '../../support/wait.ts'
import type { Change, Model } from './model.ts'

const KEYS = 40
/** The minimum TTL, to which etcd raises shorter ones. */
const SHORT_TTL_SECONDS = 2
const MARK = 'mark'

export class ModelTraffic {
  readonly #model: Model
  readonly #random: SeededRandom
  readonly #clients: readonly GrpcClient[]
  #client: GrpcClient
  readonly #leases: string[] = []
  /** At most one at a time, so that the revision of its end is known. */
  #short: string | undefined
  #writes = 0

  constructor(model: Model, random: SeededRandom, clients: readonly GrpcClient[]) {
    this.#model = model
    this.#random = random
    this.#clients = clients
    this.#client = clients[0]!
  }

  /** Makes one random change, or one without effect. */
  async step(): Promise<void> {
    const { below, chance } = {
      below: (n: number) => this.#random.below(n),
      chance: (n: number) => this.#random.chance(n),
    }
    if (this.#short === undefined && chance(8)) {
      const lease = await this.grant(SHORT_TTL_SECONDS)
      if (await this.write([this.#put('short/a', lease), this.#put('short/b', lease)])) this.#short = lease
      return
    }
    if (chance(4)) this.#leases.push(await this.grant(3600 + below(1000)))
    if (this.#short === undefined && this.#leases.length > 3 && chance(20)) return this.#revoke()
    const names = [...new Set(Array.from({ length: 1 + below(3) }, () => `${below(4)}/${below(KEYS)}`))]
    const changes = names.map((key): Change => {
      if (chance(25)) return { kind: 'delete', key }
      const lease = this.#leases.length > 0 && chance(15) ? this.#random.pick(this.#leases) : '0'
      return this.#put(key, lease)
    })
    await this.write(changes)
  }

  async grant(ttlSeconds: number): Promise<string> {
    // With a chosen id a retry after an error cannot grant it twice.
    const ID = String((this.#random.uint64() & 0x7fff_ffff_ffff_ffffn) + 1n)
    await this.#retry(async (client) => {
      const granted = await client.attempt<LeaseGrantResponse>('Lease/LeaseGrant', { ID, TTL: String(ttlSeconds) })
      return granted.ok || granted.failure.details.includes('lease already exists')
    })
    this.#model.ttls.set(ID, ttlSeconds)
    return ID
  }

  /** Returns false when a lease has expired before. */
  async write(changes: readonly Change[]): Promise<boolean> {
    const mark: Change = { kind: 'put', key: MARK, value: `${this.#writes++}`, lease: '0' }
    const all = [mark, ...changes]
    const success = all.map((change) =>
      change.kind === 'delete'
        ? { request_delete_range: { key: Buffer.from(change.key) } }
        : {
            request_put: { key: Buffer.from(change.key), value: Buffer.from(change.value), lease: change.lease },
          },
    )
    const revision = await this.#retry(async (client) => {
      const written = await client.attempt<TxnResponse>('KV/Txn', { success })
      if (written.ok) return Number(written.value.header.revision)
      // The short lease has expired.
      if (written.failure.details.includes('lease not found')) return -1
      const read = await this.#retry(async (other) => {
        const answer = await other.attempt<RangeResponse>('KV/Range', { key: Buffer.from(MARK) })
        return answer.ok && answer.value
      })
      const [kv] = read.kvs
      return kv?.value.toString() === mark.value && Number(kv.mod_revision)
    })
    if (revision < 0) return false
    this.#passShort(revision)
    this.#model.apply(revision, all)
    return true
  }

  /** Compacts at the revision `ago` before the newest. */
  async compact(ago: number): Promise<void> {
    const revision = String(Math.max(1, this.#model.revision - ago))
    await this.#client.attempt('KV/Compact', { revision })
  }

  /** Waits until no lease can expire any more. */
  async settle(): Promise<void> {
    await waitFor(
      'the end of the short lease',
      async () => {
        await this.write([])
        return this.#short === undefined
      },
      { intervalMs: 200 },
    )
  }

  /** Applies the end of a lease that has expired, when a revision was skipped. */
  #passShort(revision: number): void {
    if (revision === this.#model.revision + 1 || this.#short === undefined) return
    this.#model.endLease(this.#model.revision + 1, this.#short)
    this.#short = undefined
  }

  async #revoke(): Promise<void> {
    const [ID] = this.#leases.splice(this.#random.below(this.#leases.length), 1)
    const count = this.#model.attached(ID!).length
    await this.#retry(async (client) => {
      const revoked = await client.attempt('Lease/LeaseRevoke', { ID })
      return revoked.ok || revoked.failure.details.includes('lease not found')
    })
    if (count > 0) this.#model.endLease(this.#model.revision + 1, ID!)
  }

  #put(key: string, lease: string): Change {
    return { kind: 'put', key, value: `${this.#writes}${'x'.repeat(this.#random.below(300))}`, lease }
  }

  /** Retries with another member after each failure. */
  #retry<T>(ask: (client: GrpcClient) => Promise<T | false>): Promise<T> {
    return waitFor<T>('response', async () => {
      const answer = await ask(this.#client)
      if (answer === false) this.#client = this.#random.pick(this.#clients)
      return answer
    })
  }
}
