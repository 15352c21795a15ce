// Sums up keys by prefix in one pass and in bounded memory. Keys arrive in key order, so the keys of a prefix are
// adjacent: only the levels of the last key are open, and a level that closes competes for the list of the largest.

import { type Key, LEVEL_BYTES_MAX, TopList, bytesOfKey, nextLevelLength } from '../../base/index.js'
import { messageOf, quoratepb } from '../../proto/index.js'

/** Figures of one key or one prefix, as in `quoratepb.PrefixUsage`. */
export class Usage {
  name: Key
  keys = 0
  liveBytes = 0
  historyBytes = 0
  revisions = 0
  leasedKeys = 0

  constructor(name: Key) {
    this.name = name
  }

  add(other: Usage): this {
    this.keys += other.keys
    this.liveBytes += other.liveBytes
    this.historyBytes += other.historyBytes
    this.revisions += other.revisions
    this.leasedKeys += other.leasedKeys
    return this
  }

  /** Starts again with another key. */
  reset(name: Key): void {
    this.name = name
    this.keys = this.liveBytes = this.historyBytes = this.revisions = this.leasedKeys = 0
  }
}

export class UsageReport {
  reclaimableBytes = 0
  readonly #depth: number
  /** The requested prefix, and the levels of the last key below it. A level does not include its open child yet. */
  readonly #open: Usage[]
  readonly #prefixes: TopList<Usage>
  readonly #largest: TopList<Usage>
  readonly #mostRevised: TopList<Usage>

  constructor(prefix: Key, depth: number, limit: number) {
    this.#depth = depth
    this.#open = [new Usage(prefix)]
    // Of equal sizes the shorter prefix goes first, so that the list has the parents of all its prefixes.
    this.#prefixes = new TopList(limit, (a, b) => bytesOf(b) - bytesOf(a) || a.name.length - b.name.length)
    this.#largest = new TopList(limit, (a, b) => b.liveBytes - a.liveBytes)
    this.#mostRevised = new TopList(limit, (a, b) => b.revisions - a.revisions)
  }

  /** Adds a key with the prefix, which is above all earlier ones. `key` is borrowed. */
  add(key: Usage): void {
    const open = this.#open
    const { name } = key
    while (open.length > 1 && !name.startsWith(open[open.length - 1]!.name)) this.#close()
    while (open.length <= this.#depth) {
      const length = nextLevelLength(name, open[open.length - 1]!.name.length)
      if (length === 0) break
      open.push(new Usage(name.slice(0, length) as Key))
    }
    open[open.length - 1]!.add(key)
    if (key.keys > 0 && this.#largest.admits(key)) this.#largest.add(new Usage(name).add(key))
    if (key.revisions > 1 && this.#mostRevised.admits(key)) this.#mostRevised.add(new Usage(name).add(key))
  }

  /** Returns the report without a header. Call it after the last key. */
  end(): quoratepb.UsageResponse {
    while (this.#open.length > 1) this.#close()
    const response = new quoratepb.UsageResponse()
    response.total = rowOf(this.#open[0]!)
    response.prefixes = this.#prefixes.items.map(rowOf)
    response.largest = this.#largest.items.map(rowOf)
    response.mostRevised = this.#mostRevised.items.map(rowOf)
    response.reclaimableBytes = this.reclaimableBytes
    return response
  }

  #close(): void {
    const level = this.#open.pop()!
    this.#open[this.#open.length - 1]!.add(level)
    this.#prefixes.add(level)
  }
}

const bytesOf = ({ liveBytes, historyBytes }: Usage): number => liveBytes + historyBytes

const rowOf = ({ name, keys, liveBytes, historyBytes, revisions, leasedKeys }: Usage): quoratepb.PrefixUsage => {
  const prefix = bytesOfKey(name.slice(0, LEVEL_BYTES_MAX) as Key)
  return messageOf(quoratepb.PrefixUsage, { prefix, keys, liveBytes, historyBytes, revisions, leasedKeys })
}
