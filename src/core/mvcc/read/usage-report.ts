// Sums up keys by prefix in one pass and in bounded memory. Keys arrive in key order, so the keys of a prefix are
// adjacent: only the levels of the last key are open, and a level that closes competes for the list of the largest.
//
// A level ends with a slash. Keys such as session:1 have none, so each other separator opens a *group*. When it closes,
// a group becomes a level if its keys branch right after it, and slashes do not divide them better:
//
//   session:1, session:2        session: is a level
//   my-app:1, my-app:2          my-app: is a level, and my- is none
//   ns-1/a, ns-2/a              ns-1/ and ns-2/ are levels, and ns- is none

import { type Key, PREFIX_LEVEL_BYTES_MAX, TopList, bytesOfKey, nextLevelLength } from '../../../base/index.ts'
import { messageOf, quoratepb } from '../../../proto/index.ts'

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

const SEPARATORS: ReadonlySet<number> = new Set([...':.|#=_-'].map((one) => one.charCodeAt(0)))
const SLASH = 0x2f
/** Most nested groups that a key may open between two slashes. */
const GROUPS_MAX = 8
/** Slashes do not count as dividing a group if its largest level with a slash is below this fraction of its size. */
const TELLING_SHARE = 0.01
/** Separators that also occur within names, as in `kube-system`. `TELLING_SHARE` does not apply to their groups. */
const IN_NAMES = /[._-]$/

/** The requested prefix, a level with a slash, or a group. */
class Prefix extends Usage {
  readonly parent: Prefix | undefined
  /** Depth below the requested prefix, counted in levels that end with a slash. */
  readonly slashes: number
  /** Number of nested groups since the last slash, this one included; 0 unless this is a group. */
  readonly groups: number
  /** Keys and prefixes directly below it. */
  branches = 0
  /**
   * Size of the keys below this prefix that have no further slash, and size of its largest level that ends in a slash.
   */
  looseBytes = 0
  slashBytesMax = 0
  isLevel: boolean

  constructor(name: Key, parent: Prefix | undefined, isGroup: boolean) {
    super(name)
    this.parent = parent
    this.slashes = parent === undefined ? 0 : parent.slashes + Number(!isGroup)
    this.groups = isGroup ? parent!.groups + 1 : 0
    this.isLevel = !isGroup
  }
}

export class UsageReport {
  reclaimableBytes = 0
  readonly #depth: number
  readonly #limit: number
  /** The innermost prefix of the last key. Its totals are added to its parent only when it closes. */
  #open: Prefix
  readonly #levels: TopList<Prefix>
  readonly #groups: TopList<Prefix>
  readonly #largest: TopList<Usage>
  readonly #mostRevised: TopList<Usage>

  constructor(prefix: Key, depth: number, limit: number) {
    this.#depth = depth
    this.#limit = limit
    this.#open = new Prefix(prefix, undefined, false)
    this.#levels = new TopList<Prefix>(limit, bySize)
    this.#groups = new TopList<Prefix>(limit, bySize)
    this.#largest = new TopList(limit, (a, b) => b.liveBytes - a.liveBytes)
    this.#mostRevised = new TopList(limit, (a, b) => b.revisions - a.revisions)
  }

  /** Adds a key below the requested prefix. Keys must arrive in ascending order. `key` is borrowed. */
  add(key: Usage): void {
    const { name } = key
    while (this.#open.parent !== undefined && !name.startsWith(this.#open.name)) this.#close()
    while (this.#open.slashes < this.#depth) {
      const length = nextPrefixLength(name, this.#open)
      if (length === 0) break
      this.#open = new Prefix(name.slice(0, length) as Key, this.#open, name.charCodeAt(length - 1) !== SLASH)
    }
    this.#open.add(key).branches++
    this.#open.looseBytes += bytesOf(key)
    if (key.keys > 0 && this.#largest.admits(key)) this.#largest.add(new Usage(name).add(key))
    if (key.revisions > 1 && this.#mostRevised.admits(key)) this.#mostRevised.add(new Usage(name).add(key))
  }

  /** Returns the report without a header. Call it after the last key. */
  end(): quoratepb.UsageResponse {
    while (this.#open.parent !== undefined) this.#close()
    const response = new quoratepb.UsageResponse()
    response.total = rowOf(this.#open)
    const shown = [...this.#levels.items, ...this.#groups.items].filter((one) => isShown(one, this.#depth))
    response.prefixes = shown.sort(bySize).slice(0, this.#limit).map(rowOf)
    response.largest = this.#largest.items.map(rowOf)
    response.mostRevised = this.#mostRevised.items.map(rowOf)
    response.reclaimableBytes = this.reclaimableBytes
    return response
  }

  #close(): void {
    const closed = this.#open
    const parent = (this.#open = closed.parent!)
    parent.add(closed).branches++
    if (closed.groups === 0) {
      parent.slashBytesMax = Math.max(parent.slashBytesMax, bytesOf(closed))
      return this.#levels.add(closed)
    }
    const { branches, looseBytes, slashBytesMax } = closed
    parent.looseBytes += looseBytes
    parent.slashBytesMax = Math.max(parent.slashBytesMax, slashBytesMax)
    const tellingBytes = IN_NAMES.test(closed.name) ? 0 : TELLING_SHARE * bytesOf(closed)
    closed.isLevel = branches > 1 && slashBytesMax < Math.max(looseBytes, tellingBytes)
    if (closed.isLevel) this.#groups.add(closed)
  }
}

/** Returns the length of the next level or group of `key` below `open`; 0 if there is none. */
function nextPrefixLength(key: Key, open: Prefix): number {
  const levelLength = nextLevelLength(key, open.name.length)
  const end = open.groups < GROUPS_MAX ? levelLength || Math.min(key.length, PREFIX_LEVEL_BYTES_MAX) : 0
  for (let i = Math.max(1, open.name.length); i < end; i++) if (SEPARATORS.has(key.charCodeAt(i))) return i + 1
  return levelLength
}

/**
 * Reports whether `level` is listed. A group that became a level counts towards `depth`, and hides the levels with a
 * slash below it.
 */
function isShown(level: Prefix, depth: number): boolean {
  for (let one = level; one.parent !== undefined; one = one.parent) {
    if (one.isLevel && (--depth < 0 || (one.groups > 0 && one.slashes < level.slashes))) return false
  }
  return true
}

/** Of equal sizes the shorter prefix goes first, so that a list has the parents of all its prefixes. */
const bySize = (a: Usage, b: Usage): number => bytesOf(b) - bytesOf(a) || a.name.length - b.name.length

const bytesOf = ({ liveBytes, historyBytes }: Usage): number => liveBytes + historyBytes

const rowOf = ({ name, keys, liveBytes, historyBytes, revisions, leasedKeys }: Usage): quoratepb.PrefixUsage => {
  const prefix = bytesOfKey(name.slice(0, PREFIX_LEVEL_BYTES_MAX) as Key)
  return messageOf(quoratepb.PrefixUsage, { prefix, keys, liveBytes, historyBytes, revisions, leasedKeys })
}
