// The writers of the kill test: each sends one write after the other, with unique values, and records every response.
import { status } from '@grpc/grpc-js'
import type { SeededRandom } from '#support/base.ts'
import { CallFailure } from '../support/grpc-client.ts'
import type {
  DeleteRangeResponse,
  LeaseGrantResponse,
  PutResponse,
  CompactionResponse,
  TxnResponse,
  Header,
} from '../support/messages.ts'
import type { Lease, HistoryLedger, Write, WriteKind } from './kill-ledger.ts'
import { valueBytes, type Change } from './kill-model.ts'
import type { Caller } from './kill-session.ts'

const OWN_KEYS = 20
const SHARED_KEYS = 10
/** Never expires during a test. */
const LONG_TTL_SECONDS = 100_000
/** Shortest TTL that the server grants. */
const SHORT_TTL_SECONDS = 2

/** Refusals that leave no effect. */
const REFUSALS = new Set(['etcdserver: requested lease not found'])

/** State of the server under load. */
export interface Fate {
  /** Whether writers should stop. */
  readonly over: () => boolean
  /** Whether the server is being stopped: from then on calls may fail. */
  readonly mayFail: () => boolean
}

export interface LoadOptions {
  readonly ledger: HistoryLedger
  readonly client: Caller
  /** A user with the permission to compact. */
  readonly root: Caller
  readonly random: SeededRandom
  /** Unique over all rounds. */
  readonly name: string
  /** Identifies the writer's own keys; the same in all rounds. */
  readonly lane: number
  readonly fate: Fate
  /** Returns the highest revision that may be compacted now: the test has seen everything up to it. */
  readonly compactable: () => number
}

interface WriteResult {
  readonly revision: number
  /** Whether the write made that revision; undefined when the response does not show it. */
  readonly changed: boolean | undefined
}

/** Requested compactions, over all rounds. */
export class Compactions {
  acknowledged = 0
  asked = 0
  count = 0
}

export class Writer {
  readonly #options: LoadOptions
  readonly #compactions: Compactions
  #sequence = 0

  constructor(options: LoadOptions, compactions: Compactions) {
    this.#options = options
    this.#compactions = compactions
  }

  /**
   * Writes until the server has ended.
   * @throws when it gives a wrong response, or fails too early.
   */
  async run(): Promise<void> {
    const { random, fate } = this.#options
    await untilGone(fate, () => {
      const step = random.weighted([
        [40, () => this.#write('put')],
        [25, () => this.#write('txn')],
        [12, () => this.#write('delete')],
        [8, () => this.#write('move')],
        [3, () => this.#grant()],
        [2, () => this.#revoke()],
        [1, () => this.#compact()],
      ])
      return step()
    })
  }

  async #write(kind: WriteKind): Promise<void> {
    const { ledger } = this.#options
    const write = ledger.begin({ kind, changes: this.#changesFor(kind) })
    await this.#settle(write, () => this.#send(write))
  }

  /** Waits for the response; a write without one stays open. */
  async #settle(write: Write, send: () => Promise<WriteResult>): Promise<void> {
    const { ledger } = this.#options
    try {
      const { revision, changed } = await send()
      ledger.confirm(write, revision, changed)
    } catch (error) {
      if (!(error instanceof CallFailure) || !REFUSALS.has(error.details)) throw error
      ledger.refuse(write)
    }
  }

  #changesFor(kind: WriteKind): Change[] {
    const own = this.#ownKey()
    switch (kind) {
      case 'put':
        return [{ key: own, valueId: this.#valueId(), lease: this.#anyLease() }]
      case 'txn': {
        const valueId = this.#valueId()
        const shared = `shared/${this.#options.random.below(SHARED_KEYS)}`
        return [
          { key: own, valueId, lease: this.#anyLease() },
          { key: shared, valueId, lease: '0' },
        ]
      }
      case 'move': {
        const others = Array.from({ length: OWN_KEYS }, (_, i) => this.#keyAt(i)).filter((key) => key !== own)
        return [
          { key: own, valueId: undefined, lease: '0' },
          { key: this.#options.random.pick(others), valueId: this.#valueId(), lease: '0' },
        ]
      }
      default:
        return [{ key: own, valueId: undefined, lease: '0' }]
    }
  }

  async #send({ kind, changes }: Write): Promise<WriteResult> {
    const { client } = this.#options
    const first = changes[0]!
    if (kind === 'put') {
      const { header } = await client.call<PutResponse>('KV/Put', putRequest(first))
      return { revision: revisionOf(header), changed: true }
    }
    if (kind === 'delete') {
      const request = { key: Buffer.from(first.key) }
      const { header, deleted } = await client.call<DeleteRangeResponse>('KV/DeleteRange', request)
      return { revision: revisionOf(header), changed: deleted !== '0' }
    }
    const success = changes.map((change) =>
      change.valueId === undefined
        ? { request_delete_range: { key: Buffer.from(change.key) } }
        : { request_put: putRequest(change) },
    )
    const { header } = await client.call<TxnResponse>('KV/Txn', { success })
    return { revision: revisionOf(header), changed: true }
  }

  async #grant(): Promise<void> {
    const { ledger, client, random } = this.#options
    const id = String(1n + (random.uint64() >> 1n))
    const expires = random.chance(30)
    const lease: Lease = { expires, state: 'asked' }
    ledger.leases.set(id, lease)
    const TTL = expires ? SHORT_TTL_SECONDS : LONG_TTL_SECONDS
    await client.call<LeaseGrantResponse>('Lease/LeaseGrant', { ID: id, TTL })
    lease.state = 'granted'
    ledger.acknowledged++
  }

  async #revoke(): Promise<void> {
    const { ledger, client } = this.#options
    const id = this.#anyLease(100)
    const lease = ledger.leases.get(id)
    if (lease === undefined) return
    lease.state = 'ending'
    const write = ledger.begin({ kind: 'revoke', changes: [], revokes: id })
    await this.#settle(write, async () => {
      const { header } = await client.call<{ header: Header }>('Lease/LeaseRevoke', { ID: id })
      lease.state = 'ended'
      return { revision: revisionOf(header), changed: undefined }
    })
  }

  async #compact(): Promise<void> {
    const { ledger, root, random, compactable } = this.#options
    const lowest = this.#compactions.asked + 1
    const highest = compactable()
    if (highest <= lowest || random.chance(80)) return
    const revision = lowest + random.below(highest - lowest + 1)
    this.#compactions.asked = revision
    const answer = await root.attempt<CompactionResponse>('KV/Compact', { revision, physical: random.chance(50) })
    // A later compaction of another writer may have come first.
    if (!answer.ok && answer.failure.details === 'etcdserver: mvcc: required revision has been compacted') return
    if (!answer.ok) throw answer.failure
    this.#compactions.acknowledged = Math.max(this.#compactions.acknowledged, revision)
    this.#compactions.count++
    ledger.acknowledged++
  }

  #ownKey(): string {
    return this.#keyAt(this.#options.random.below(OWN_KEYS))
  }

  #keyAt(i: number): string {
    return `own/${this.#options.lane}/${i}`
  }

  #valueId(): string {
    const { random, name } = this.#options
    const size = random.weighted([
      [60, 64 + random.below(400)],
      [30, 4096 + random.below(4096)],
      [10, 30_000 + random.below(70_000)],
    ])
    return `${name}.${this.#sequence++}/${size};`
  }

  /** Returns a lease that probably exists; mostly '0'. */
  #anyLease(percent = 15): string {
    const { ledger, random } = this.#options
    if (!random.chance(percent)) return '0'
    const granted = [...ledger.leases].filter(([, { state }]) => state === 'granted').map(([id]) => id)
    return granted.length === 0 ? '0' : random.pick(granted)
  }
}

/** Codes of calls that fail because the server ends. */
const DEATHS = new Set<number>([status.UNAVAILABLE, status.CANCELLED, status.UNKNOWN, status.INTERNAL])

/**
 * Repeats `step` until the server has ended.
 * @throws when a step fails in another way, or too early.
 */
export const untilGone = async ({ over, mayFail }: Fate, step: () => Promise<void>): Promise<void> => {
  try {
    while (!over()) await step()
  } catch (error) {
    if (!(error instanceof CallFailure) || !mayFail() || !DEATHS.has(error.code)) throw error
  }
}

const putRequest = ({ key, valueId, lease }: Change): object => ({
  key: Buffer.from(key),
  value: valueBytes(valueId!),
  lease,
})

const revisionOf = (header: Header): number => Number(header.revision)
