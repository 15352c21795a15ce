// The pairs of one batch of a keys-only read. The index has all of their fields but the lease, of which it knows the
// size. So only keys with a lease are read from the store.
//
// Differs: etcd 3.7 leaves the lease out, unless the read is sorted by value. Earlier releases return it.
// Rejected: the lease in the index. It would cost 8 bytes for every revision.

import { EMPTY_BYTES, type Key, type LeaseId, NO_LEASE } from '../../../base/index.js'
import { encodeKeyValue, keyValueBytes, leaseOf } from '../../../proto/index.js'
import type { KeyState } from '../keys/key-record.js'
import { type OnPair, PairBatch, type PlaceOf, type ReadStyle } from './pair-batch.js'
import type { RevisionLog } from '../log/revision-log.js'
import type { Steps } from '../slices.js'

/** Work between two chances to pause, in bytes of keys. Each pair counts `PAIR_COST` more. */
const STEP_BYTES = 256 * 1024
const PAIR_COST = 512

export const keyOnlyBytes = (key: Key, { create, mod, version, leaseBytes }: KeyState): number =>
  keyValueBytes(key, create, mod, version, 0, NO_LEASE) + leaseBytes

export class KeyBatch extends PairBatch {
  readonly #keys: Key[] = []
  readonly #creates: number[] = []
  readonly #versions: number[] = []
  /** The stored pairs that have a lease, and their positions in this batch, ascending. */
  readonly #leased = new PairBatch()
  readonly #leasedAt: number[] = []

  /** `sizeBytes` is the result of `keyOnlyBytes`. */
  addKey(key: Key, state: KeyState, sizeBytes: number): void {
    if (state.leaseBytes > 0) {
      this.#leasedAt.push(this.length)
      this.#leased.add(state.mod, state.sub, state.sizeBytes)
    }
    this.#keys.push(key)
    this.#creates.push(state.create)
    this.#versions.push(state.version)
    this.add(state.mod, state.sub, sizeBytes)
  }

  /** Passes each KeyValue without its value on once, in any order. */
  override *readSteps(log: RevisionLog, style: ReadStyle, onPair: OnPair, placeOf?: PlaceOf): Steps<void> {
    let pair = 0
    let place: Buffer | undefined
    const take = (sizeBytes: number): Buffer => (place = placeOf?.(pair, sizeBytes)) ?? Buffer.allocUnsafe(sizeBytes)
    const pass = (i: number, lease: LeaseId): number => {
      pair = i
      const kv = encodeKeyValue(
        this.#keys[i]!,
        this.#creates[i]!,
        this.mains[i]!,
        this.#versions[i]!,
        EMPTY_BYTES,
        lease,
        take,
      )
      if (kv !== place) onPair(i, kv, 0, kv.length)
      return kv.length
    }
    for (let i = 0, n = 0, work = 0; i < this.length; i++) {
      if (this.#leasedAt[n] === i) n++
      else work += PAIR_COST + pass(i, NO_LEASE)
      if (work < STEP_BYTES) continue
      work = 0
      yield
    }
    const leased = this.#leased
    yield* leased.readSteps(log, style, (n, bytes, start, end) => pass(this.#leasedAt[n]!, leaseOf(bytes, start, end)))
    this.rowsRead = leased.rowsRead
    this.valuesRead = leased.valuesRead
    this.hasFetched = leased.hasFetched
  }
}
