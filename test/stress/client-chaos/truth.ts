// The store's history, read round by round without the client under test, and the rules that hold for it.
import type { KeyValue } from '../chaos/history.ts'
import { readEvent } from '../chaos/watchers.ts'
import type { ClusterMember } from '../../support/cluster.ts'
import type { GrpcClient } from '../../support/grpc-client.ts'
import type { PutResponse, WatchResponse } from '../../support/messages.ts'

const CALL_MS = 5_000
const EVERYTHING = { key: Buffer.of(0), range_end: Buffer.of(0) }
/** Written at the end of each round, so that everybody has something to see there. */
export const MARK = 'data/~mark'

export interface Change {
  readonly type: 'put' | 'delete'
  readonly kv: KeyValue
}

export const describeChange = ({ type, kv }: Change): string =>
  `${kv.modRevision} ${type} ${kv.key}${type === 'put' ? `=${kv.value}` : ''}`

export class Truth {
  readonly #members: readonly ClusterMember[]
  readonly #report: (problem: string) => void
  /** Changes in this round. */
  changes: Change[] = []
  /** Changes in the last round. */
  #last: readonly Change[] = []
  /** The store before this round. */
  #before = new Map<string, KeyValue>()
  #revision = 1
  readonly #counts = new Map<string, number>()

  constructor(members: readonly ClusterMember[], report: (problem: string) => void) {
    this.#members = members
    this.#report = report
  }

  /** Revision up to which the history is known. */
  get revision(): number {
    return this.#revision
  }

  /** Reads the history up to now. Returns undefined if no member can provide it. */
  async advance(): Promise<number | undefined> {
    for (const member of this.#members) {
      if (!member.running) continue
      const client = member.dial()
      try {
        const put = { key: Buffer.from(MARK), value: Buffer.from(String(this.#revision)) }
        const { header } = await client.call<PutResponse>('KV/Put', put, { timeoutMs: CALL_MS })
        await this.#read(client, Number(header.revision))
        return this.#revision
      } catch {
        // Another member may know.
      } finally {
        client.close()
      }
    }
    return undefined
  }

  async #read(client: GrpcClient, revision: number): Promise<void> {
    const stream = client.stream<WatchResponse>('Watch/Watch')
    const found: Change[] = []
    try {
      stream.send({ create_request: { ...EVERYTHING, start_revision: this.#revision + 1 } })
      while ((found.at(-1)?.kv.modRevision ?? 0) < revision) {
        const response = await stream.next(CALL_MS)
        if (response === undefined || response.canceled) throw new Error(`no history: ${response?.cancel_reason}`)
        found.push(...response.events.map(readEvent))
      }
    } finally {
      stream.cancel()
    }
    this.changes.push(...found)
    this.#revision = found.at(-1)!.kv.modRevision
  }

  /** Discards the history before `revision`, if a member can do that now. */
  async compact(revision: number): Promise<void> {
    for (const { client, running } of this.#members) {
      if (!running) continue
      const outcome = await client.attempt('KV/Compact', { revision }, { timeoutMs: CALL_MS })
      if (outcome.ok) return
    }
  }

  /** Calls `see` with the keys and values below `data/` at each revision of this round, the one before it first. */
  replay(see: (revision: number, data: ReadonlyMap<string, KeyValue>) => void): void {
    const data = new Map([...this.#before].filter(([key]) => key.startsWith('data/')))
    let revision = 0
    for (const { type, kv } of this.changes) {
      if (kv.modRevision !== revision) see(kv.modRevision - 1, data)
      revision = kv.modRevision
      if (!kv.key.startsWith('data/')) continue
      if (type === 'put') data.set(kv.key, kv)
      else data.delete(kv.key)
    }
    see(revision, data)
  }

  has(key: string): boolean {
    return this.#before.has(key)
  }

  /** Checks the round, and begins the next one. Removes the acknowledged `updates` that it finds. */
  endRound(updates: Set<string>): void {
    for (const change of this.changes) {
      const { type, kv } = change
      if (type === 'put') this.#checkPut(change)
      if (type === 'put') this.#before.set(kv.key, kv)
      else this.#before.delete(kv.key)
    }
    // An acknowledgment may come a round later than the change.
    const known = new Set([...this.#last, ...this.changes].map(({ kv }) => `${kv.key}=${kv.value}`))
    for (const update of updates) {
      const [key, count] = update.split(/[= ]/) as [string, string]
      if (Number(count) > (this.#counts.get(key) ?? 0)) continue
      if (!known.has(update)) this.#report(`lost update: ${update} was acknowledged, but is nowhere`)
      updates.delete(update)
    }
    this.#last = this.changes
    this.changes = []
  }

  #checkPut(change: Change): void {
    const { key, value, version } = change.kv
    const [topic, name] = key.split('/') as [string, string]
    if (topic === 'count' || topic === 'fenced') {
      const count = Number(value.split(' ')[0])
      const expected = (this.#counts.get(key) ?? 0) + 1
      if (count !== expected) this.#report(`lost update: ${describeChange(change)}, not ${expected}`)
      this.#counts.set(key, count)
    }
    // Only the holder writes the fenced key, and only the leader changes its own.
    if (topic === 'fenced') this.#checkTurn(name, value.split(' ')[2]!, change)
    if (topic === 'turn' && version > 1) this.#checkTurn(name, key, change)
  }

  #checkTurn(name: string, holder: string, change: Change): void {
    const queue = [...this.#before.values()].filter(({ key }) => key.startsWith(`turn/${name}/`))
    const first = queue.sort((a, b) => a.createRevision - b.createRevision)[0]
    if (first?.key !== holder)
      this.#report(`two holders: ${describeChange(change)}, but it is the turn of ${first?.key}`)
  }
}
