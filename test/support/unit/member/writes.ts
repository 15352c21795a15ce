// Draws writes for searches of the proposer, each with the keys and leases that decide its order.

import { type Key, type LeaseId, NO_LEASE, leaseId } from '#src/base/index.js'
import { etcdserverpb, messageOf } from '#src/proto/index.js'
import type { SeededRandom } from '../base.js'

const { Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RequestOp, TxnRequest } =
  etcdserverpb
const LEASES = [1n, 2n, 10n].map(leaseId)

export interface Write {
  readonly fields: Partial<etcdserverpb.InternalRaftRequest>
  /** Numbers of the keys and IDs of the leases that it uses, and those for which it follows earlier writes. */
  readonly uses: readonly (number | LeaseId)[]
  readonly orders: readonly (number | LeaseId)[]
  /** What a delete removes. Its `uses` are what it compares. */
  readonly removes?: readonly (number | LeaseId)[]
}

export const addsData = ({ orders }: Write): boolean => orders.length === 0

const meets = ({ uses }: Write, names: Write['uses'] = []): boolean => names.some((name) => uses.includes(name))

export const mustFollow = (later: Write, earlier: Write): boolean =>
  addsData(earlier) ? meets(earlier, later.orders) : meets(earlier, later.removes) || meets(later, earlier.removes)

export class Writes {
  readonly #random: SeededRandom
  readonly #keys: number
  /** A footprint keeps 256 bytes of a key, and eight spans. */
  readonly #prefix: string
  readonly #comparesMax: number

  constructor(random: SeededRandom, keys: number) {
    this.#random = random
    this.#keys = keys
    this.#prefix = 'k'.repeat(random.pick([0, 0, 0, 254, 255, 256]))
    this.#comparesMax = random.pick([1, 3, 8, 9])
  }

  /** Whether footprints cover nothing but what their writes use. */
  get isExact(): boolean {
    return this.#prefix.length <= 254 && this.#comparesMax < 8
  }

  /** Every fourth key is attached to a lease. */
  readonly leaseOf = (key: Key): LeaseId => (key.endsWith('\x01') ? LEASES[0]! : NO_LEASE)

  draw(valueBytes: number): Write {
    const random = this.#random
    const [name, id] = [random.below(this.#keys), random.pick(LEASES)]
    const key = this.#bytesOf(name)
    const kind = random.below(15)
    if (kind === 0) return { fields: { leaseGrant: messageOf(LeaseGrantRequest, { id }) }, uses: [id], orders: [] }
    if (kind === 1)
      return { fields: { leaseRevoke: messageOf(LeaseRevokeRequest, { id }) }, uses: [], orders: [id], removes: [id] }
    const compared = Array.from({ length: random.chance(25) ? this.#comparesMax : 0 }, () => random.below(this.#keys))
    const nested = (op: Partial<etcdserverpb.RequestOp>): Write['fields'] | undefined => {
      if (compared.length === 0) return undefined
      const compare = compared.map((other) => messageOf(Compare, { key: this.#bytesOf(other) }))
      const requestTxn = messageOf(TxnRequest, { compare, success: [messageOf(RequestOp, op)] })
      return { txn: messageOf(TxnRequest, { failure: [messageOf(RequestOp, { requestTxn })] }) }
    }
    if (kind < 5) {
      const length = random.pick([1, 1, 2, 3, this.#keys])
      const deleteRange = messageOf(DeleteRangeRequest, { key })
      if (length > 1) deleteRange.rangeEnd = length === this.#keys ? Uint8Array.of(0) : this.#bytesOf(name + length)
      const removes = Array.from({ length }, (_, i) => name + i)
      const uses = compared.some((each) => each % 4 === 0) ? [...compared, LEASES[0]!] : compared
      const orders = [...compared, ...removes]
      return { fields: nested({ requestDeleteRange: deleteRange }) ?? { deleteRange }, uses, orders, removes }
    }
    const [lease, ignoreLease, ignoreValue] = [random.pick([id, NO_LEASE]), random.chance(5), random.chance(5)]
    const put = messageOf(PutRequest, { key, lease, ignoreLease, ignoreValue, value: new Uint8Array(valueBytes) })
    const keys = [name, ...compared]
    const attached = keys.some((each) => each % 4 === 0) ? LEASES[0]! : NO_LEASE
    const leases = ignoreLease || ignoreValue ? LEASES : [lease, attached]
    return { fields: nested({ requestPut: put }) ?? { put }, uses: [...keys, ...leases], orders: [] }
  }

  #bytesOf(name: number): Uint8Array {
    return Buffer.from(this.#prefix + String.fromCharCode(1 + (name >> 2), 1 + (name % 4)), 'latin1')
  }
}
