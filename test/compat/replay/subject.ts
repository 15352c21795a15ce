// Our side of the comparison: the state of a member, loaded and applied as a member does it, without consensus and
// disk.
import { setImmediate as nextTurn } from 'node:timers/promises'
import { NO_TOKENS, StateMachine, collectBatch, confStateJson, confStateOf } from '#src/core/apply/index.ts'
import { EMPTY_BYTES } from '#src/base/index.ts'
import { noMetrics, silentLogger } from '#src/env/index.ts'
import { quickClock } from '#support/env.ts'
import { loadState, type LoadedState } from '#src/member/index.ts'
import { scanRevisions } from '#src/core/mvcc/index.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { etcdserverpb, raftpb } from '#src/proto/index.ts'
import { rewrites } from './left-out.ts'
import { Log, NEW_TERM, publication, type Entry } from './log.ts'
import { ENDED, readState, type State } from './state.ts'

/** The minimum TTL that etcd computes from the election timeout of its replay. */
const LEASE_MIN_TTL_SECONDS = 70

export class Subject {
  readonly log: Log
  /** Revisions of transactions that deleted a key and put it again. */
  readonly rewritten = new Set<number>()
  /** Members that an entry has asked to update. */
  readonly updated = new Set<bigint>()
  readonly #backend = new MemoryBackend()
  #state!: LoadedState
  #machine!: StateMachine
  /** Compactions that have begun. */
  #sweeps: Promise<void>[] = []
  #failure: Error | undefined

  private constructor(peerUrl: string) {
    this.log = new Log(peerUrl)
  }

  static async open(peerUrl: string): Promise<Subject> {
    const subject = new Subject(peerUrl)
    await subject.#load()
    subject.#machine.applyAll(subject.log.entries)
    return subject
  }

  /** State after the last applied entry. */
  get state(): LoadedState {
    return this.#state
  }

  /** Applies the next entry of the log. Nothing follows one that would have ended the member. */
  async apply(entry: Entry): Promise<void> {
    if (entry === NEW_TERM) {
      // Real etcd is stopped when its database has the last entry, which this one changes for sure.
      await this.apply(publication())
      this.log.restarts.push(this.log.entries.length)
    }
    const added = this.log.add(entry)
    if (this.#failure !== undefined) return
    try {
      if (entry === NEW_TERM) {
        await this.#commit()
        await this.#load()
      }
      this.#machine.applyAll([added])
      if (entry instanceof etcdserverpb.InternalRaftRequest && rewrites(entry.txn)) {
        this.rewritten.add(this.#state.store.revision)
      }
      if (entry instanceof raftpb.ConfChange && entry.type === raftpb.ConfChangeType.ConfChangeUpdateNode) {
        this.updated.add(entry.nodeId)
      }
    } catch (error) {
      this.#failure = error as Error
    }
  }

  /** Returns the state in the backend, and HashKV at `revisions`. */
  async read(revisions: readonly number[]): Promise<State> {
    if (this.#failure !== undefined) return new Map([[ENDED, String(this.#failure.stack)]])
    await this.#commit()
    const backend = this.#backend
    const state = await readState((bucket) =>
      bucket === 'key' ? scanRevisions(backend) : backend.scan(bucket, EMPTY_BYTES, undefined),
    )
    for (const revision of revisions) {
      const outcome = await this.#state.store.hashKv(revision)
      state.set(`hash at ${revision}`, outcome.kind === 'ok' ? String(outcome.hash) : outcome.kind)
    }
    return state
  }

  async #load(): Promise<void> {
    this.#state = await loadState(this.#backend, {
      clock: quickClock(),
      logger: silentLogger,
      metrics: noMetrics,
      learnersMax: 1,
      leaseMinTtlSeconds: LEASE_MIN_TTL_SECONDS,
      leaseCheckpoints: false,
      expiredRetryMs: 7000,
      compactionBatchLimit: 1000,
      compactionSleepMs: 0,
      onRows: () => undefined,
      onFatal: (error) => (this.#failure ??= error),
    })
    const { applied, membership } = this.#state
    const parts = { ...this.#state, tokens: NO_TOKENS, hashNow: () => EMPTY_BYTES, logger: silentLogger }
    this.#machine = new StateMachine({ ...parts, quotaBytes: Infinity, now: () => 0 }, applied, {
      onResult: (_, { swept }) => void (swept !== undefined && this.#sweeps.push(swept)),
      onConfigChange: (_change: raftpb.ConfChange) => confStateJson(confStateOf(membership)),
      onTermStart: () => undefined,
    })
  }

  /** Writes everything to the backend. Compactions end only as their rows are written, turn by turn. */
  async #commit(): Promise<void> {
    let isSwept = false
    const sweeps = Promise.all(this.#sweeps.splice(0)).then(() => (isSwept = true))
    do {
      const { rows, token } = collectBatch(this.#machine, this.#state.store, this.#state.rows)
      await this.#backend.write(rows)
      this.#state.store.flushed(token)
      await nextTurn()
    } while (!isSwept)
    await sweeps
  }
}
