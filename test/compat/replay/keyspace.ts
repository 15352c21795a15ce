// Random requests about keys and leases. Few of everything, so that requests meet: the same keys in many leases, ranges
// that are empty, open or turned around, revisions beside the compacted and the newest one.
import { op, request } from '#support/core/apply.ts'
import { type LeaseId, NO_LEASE } from '#src/base/index.ts'
import type { SeededRandom } from '#support/base.ts'
import type { LoadedState } from '#src/member/index.ts'
import type { etcdserverpb } from '#src/proto/index.ts'
import { opsConflict } from '#src/api/grpc/txn-conflicts.ts'

type Request = etcdserverpb.InternalRaftRequest

const KEYS = ['a', 'a\0', 'b', 'ba', 'c', 'd', '\x80', '\xff', '\xff\xff']
const ENDS = ['', '', '', '\0', 'a', 'b', 'bb', 'd', '\xff']
const LEASES = [1n, 2n, 3n, 4n, -5n] as readonly bigint[] as readonly LeaseId[]
/** Maximum number of operations in a branch of a transaction, by depth. */
const OPERATIONS_MAX = [4, 3, 2, 2]
const LEASE_TTLS = [1, 80, 3600, 9_000_000_000, 9_000_000_001, -1]

export class KeyspaceRequests {
  readonly #random: SeededRandom
  #values = 0

  constructor(random: SeededRandom) {
    this.#random = random
  }

  next(state: LoadedState): Request {
    return this.#random.weighted<() => Request>([
      [30, () => request.put(this.#put())],
      [12, () => request.delete(this.#delete())],
      [40, () => this.#txn(state)],
      [2, () => request.compact(this.#compaction(state))],
      [10, () => request.grant(this.#lease(), this.#random.pick(LEASE_TTLS))],
      [4, () => request.revoke(this.#random.chance(3) ? NO_LEASE : this.#lease())],
      [2, () => this.#checkpoint()],
      [1, () => request.range(this.#range(state))],
    ])()
  }

  key(): string {
    return this.#random.pick(KEYS)
  }

  end(): string {
    return this.#random.pick(ENDS)
  }

  #put() {
    const random = this.#random
    const ignoreValue = random.chance(15)
    const ignoreLease = random.chance(15)
    return {
      key: this.key(),
      value: ignoreValue || random.chance(5) ? '' : `v${this.#values++}`,
      lease: ignoreLease || random.chance(40) ? NO_LEASE : this.#lease(),
      prevKv: random.chance(20),
      ignoreValue,
      ignoreLease,
    }
  }

  #delete() {
    return { key: this.key(), rangeEnd: this.end(), prevKv: this.#random.chance(20) }
  }

  #lease(): LeaseId {
    return this.#random.pick(LEASES)
  }

  #checkpoint(): Request {
    const checkpoints = [this.#lease(), this.#lease()].map((id) => ({ id, remainingTtl: this.#random.below(100) }))
    return request.checkpoint(checkpoints)
  }

  /** Mostly near the compacted or the newest revision, on both sides. */
  #revision({ store }: LoadedState): number {
    const random = this.#random
    const between = store.compactRevision + random.below(Math.max(1, store.revision - store.compactRevision))
    const base = random.weighted([
      [3, store.compactRevision],
      [3, store.revision],
      [2, between],
    ])
    return base + random.below(5) - 2
  }

  /** Mostly near the one before, so that there is a history to compare in the end. */
  #compaction(state: LoadedState): number {
    const { compactRevision } = state.store
    return this.#random.chance(15) ? this.#revision(state) : compactRevision + this.#random.below(30)
  }

  #range(state: LoadedState) {
    const random = this.#random
    const bound = (): number => (random.chance(85) ? 0 : this.#revision(state))
    return {
      key: this.key(),
      rangeEnd: this.end(),
      revision: random.chance(90) ? 0 : this.#revision(state),
      limit: random.chance(60) ? 0 : random.below(4) - 1,
      sortOrder: random.below(3),
      sortTarget: random.below(5),
      keysOnly: random.chance(20),
      countOnly: random.chance(15),
      minModRevision: bound(),
      maxModRevision: bound(),
      minCreateRevision: bound(),
      maxCreateRevision: bound(),
    }
  }

  /**
   * Servers refuse transactions that write a key twice before they reach the log, and run those that only read at once.
   */
  #txn(state: LoadedState): Request {
    for (;;) {
      const txn = request.txn(this.#node(state, 1))
      const { success, failure } = txn.txn!
      const isRead = [...success, ...failure].every(({ requestRange }) => requestRange !== undefined)
      if (!isRead && !opsConflict(success) && !opsConflict(failure)) return txn
    }
  }

  #node(state: LoadedState, depth: number): Parameters<typeof request.txn>[0] {
    const random = this.#random
    const list = <T>(max: number, make: () => T): T[] => Array.from({ length: random.below(max + 1) }, make)
    const operations = () => list(OPERATIONS_MAX[depth - 1]!, () => this.#operation(state, depth))
    return { compare: list(2, () => this.#compare(state)), success: operations(), failure: operations() }
  }

  #operation(state: LoadedState, depth: number): etcdserverpb.RequestOp {
    return this.#random.weighted<() => etcdserverpb.RequestOp>([
      [45, () => op.put(this.#put())],
      [20, () => op.delete(this.#delete())],
      [15, () => op.range(this.#range(state))],
      [depth < OPERATIONS_MAX.length ? 20 : 0, () => op.txn(this.#node(state, depth + 1))],
    ])()
  }

  #compare(state: LoadedState) {
    const random = this.#random
    const target = random.below(6)
    // Sometimes the operand is missing or belongs to another target.
    const operand = random.chance(5) ? random.below(6) : target
    return {
      key: this.key(),
      rangeEnd: random.chance(60) ? '' : this.end(),
      target,
      result: random.below(5),
      ...(operand === 0 && { version: random.below(4) }),
      ...(operand === 1 && { createRevision: this.#revision(state) }),
      ...(operand === 2 && { modRevision: this.#revision(state) }),
      ...(operand === 3 && { value: `v${this.#values - random.below(4)}` }),
      ...(operand === 4 && { lease: random.chance(50) ? NO_LEASE : this.#lease() }),
    }
  }
}
