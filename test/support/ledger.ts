// Checks that no acknowledged write is lost. A server that acknowledges a write names its revision; from then on the
// store must hold that write at that revision. A write without a response may or may not be there.
import type { ClusterMember } from './cluster.ts'
import type { PutResponse, RangeResponse } from './messages.ts'
import { HANG_MS, delay, waitFor } from './wait.ts'

const PAUSE_AFTER_FAILURE_MS = 10

/** Acknowledged writes of any kind, by revision. */
export class AcknowledgedWrites<Write> {
  readonly #byRevision = new Map<number, Write>()
  readonly #describe: (write: Write) => string

  constructor(describe: (write: Write) => string) {
    this.#describe = describe
  }

  get size(): number {
    return this.#byRevision.size
  }

  /** @throws when another write has that revision. */
  add(revision: number, write: Write): void {
    const other = this.#byRevision.get(revision)
    if (other !== undefined)
      throw new Error(`revision ${revision} given to two writes: ${this.#describe(other)}, ${this.#describe(write)}`)
    this.#byRevision.set(revision, write)
  }

  /** Removes and returns the write of a revision that the caller checks itself. */
  take(revision: number): Write | undefined {
    const write = this.#byRevision.get(revision)
    this.#byRevision.delete(revision)
    return write
  }

  /** Describes each write that is not stored. */
  lost(isStored: (write: Write, revision: number) => boolean): string[] {
    const lost = [...this.#byRevision].filter(([revision, write]) => !isStored(write, revision))
    return lost.map(([revision, write]) => `lost: revision ${revision}, ${this.#describe(write)}`)
  }
}

export interface Pair {
  readonly key: string
  readonly value: string
}

/** Sends a put. Returns its revision, or undefined if it was not acknowledged. */
export type Put = (pair: Pair) => Promise<number | undefined>

export interface LedgerOptions {
  /** Number of concurrent puts; default 1. */
  readonly lanes?: number
  /** Minimum size of a value. */
  readonly valueBytes?: number
  /** Timeout of a put; default 15 s. */
  readonly timeoutMs?: number
  /** Pause of a background lane after each put; default 0. */
  readonly pauseMs?: number
  /** Replaces the numbered keys and values. No key may repeat. */
  readonly nextPair?: () => Pair
}

export interface BackgroundWriter {
  /** Number of its puts that were acknowledged. */
  readonly count: number
  /** Stops writing, and resolves once no put is in flight. */
  close(): Promise<void>
}

/** Puts each key once, and compares the acknowledged puts with a store: key, value and revision. */
export class Ledger {
  /** Longest time without an acknowledgement. */
  longestPauseMs = 0
  readonly #options: LedgerOptions
  readonly #acknowledged = new AcknowledgedWrites<Pair>(({ key }) => key)
  #lastMs = performance.now()
  #next = 0

  constructor(options: LedgerOptions = {}) {
    this.#options = options
  }

  /** Number of acknowledged puts. */
  get size(): number {
    return this.#acknowledged.size
  }

  /**
   * Makes `count` puts.
   * @throws CallFailure for the first one that fails.
   */
  async write({ client }: Pick<ClusterMember, 'client'>, count: number): Promise<void> {
    const put: Put = async (pair) =>
      Number((await client.call<PutResponse>('KV/Put', putRequest(pair), this.#callOptions())).header.revision)
    await this.#inLanes(async () => {
      while (count-- > 0) await this.#writeOne(put)
    })
  }

  /** Writes in the background, through each of `members` in turn. The array may change meanwhile. */
  startWriting(members: readonly Pick<ClusterMember, 'client'>[]): BackgroundWriter {
    let sent = 0
    return this.startWritingWith(async (pair) => {
      const { client } = members[sent++ % members.length]!
      const outcome = await client.attempt<PutResponse>('KV/Put', putRequest(pair), this.#callOptions())
      return outcome.ok ? Number(outcome.value.header.revision) : undefined
    })
  }

  startWritingWith(put: Put): BackgroundWriter {
    const { pauseMs = 0 } = this.#options
    let isClosed = false
    const writer = { count: 0, close: () => ((isClosed = true), done) }
    const done = this.#inLanes(async () => {
      while (!isClosed) {
        const isAcknowledged = await this.#writeOne(put)
        if (isAcknowledged) writer.count++
        if (!isAcknowledged || pauseMs > 0) await delay(isAcknowledged ? pauseMs : PAUSE_AFTER_FAILURE_MS)
      }
    })
    return writer
  }

  /** Resolves once `count` more puts have been acknowledged. */
  async progress(count: number): Promise<void> {
    const goal = this.size + count
    await waitFor(`${count} more writes`, () => this.size >= goal, { intervalMs: 1 })
  }

  /** Describes each acknowledged put that `stored` lacks. */
  lostIn(stored: readonly (Pair & { readonly modRevision: number })[]): string[] {
    const byKey = new Map(stored.map((found) => [found.key, found]))
    return this.#acknowledged.lost(({ key, value }, revision) => {
      const found = byKey.get(key)
      return found?.value === value && found.modRevision === revision
    })
  }

  /** Like `lostIn`, for the store of a member. Close the writers first. A serializable read needs no quorum. */
  async lostOn(member: Pick<ClusterMember, 'dial'>, { serializable = false } = {}): Promise<string[]> {
    // An older connection would back off before it dials a restarted member.
    const client = member.dial()
    const range = { key: Buffer.of(0), range_end: Buffer.of(0), serializable }
    const { kvs } = await client
      .call<RangeResponse>('KV/Range', range, { timeoutMs: HANG_MS })
      .finally(() => client.close())
    return this.lostIn(
      kvs.map((kv) => ({ key: String(kv.key), value: String(kv.value), modRevision: Number(kv.mod_revision) })),
    )
  }

  #callOptions(): { timeoutMs: number } {
    return { timeoutMs: this.#options.timeoutMs ?? 15_000 }
  }

  async #inLanes(lane: () => Promise<void>): Promise<void> {
    await Promise.all(Array.from({ length: this.#options.lanes ?? 1 }, lane))
  }

  async #writeOne(put: Put): Promise<boolean> {
    const { nextPair, valueBytes = 0 } = this.#options
    const key = `ledger/${this.#next++}`
    const pair = nextPair?.() ?? { key, value: key.padEnd(valueBytes, key) }
    const revision = await put(pair)
    if (revision === undefined) return false
    this.#acknowledged.add(revision, pair)
    const nowMs = performance.now()
    this.longestPauseMs = Math.max(this.longestPauseMs, nowMs - this.#lastMs)
    this.#lastMs = nowMs
    return true
  }
}

const putRequest = ({ key, value }: Pair): object => ({ key: Buffer.from(key), value: Buffer.from(value) })
