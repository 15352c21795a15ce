// The revisions of keys before their newest ones, in pages of numbers. An array for every overwritten key would cost a
// quarter of a kilobyte and several objects, which young collections copy twice and full ones scan. Here it costs 48
// bytes and no object.
//
// The revisions of one key are a *chain* of blocks, the newest first. Each block has room for twice as many as the one
// before it, up to 512: little space is unused, and a search visits few blocks. A block, in numbers:
//
//   offset    content
//   0         the next older block; NO_CHAIN in the oldest
//   1         n, revisions in it, at least 1
//   2 + 2i    main revision of the i-th of them, ascending
//   3 + 2i    two words of 32 bits: its sub revision (28 bits), and the sizes of its KeyValue (36 bits)
//
// A page holds blocks of one size. Freed blocks are reused, and empty pages are given up.

import { invariant } from '../../../base/index.ts'
import { PageTable, SlotAllocator } from './slot-pages.ts'

/** Numbers per page: 128 KiB. */
const PAGE_BITS = 14
const PAGE_NUMBERS = 1 << PAGE_BITS
const OLDER = 0
const COUNT = 1
const HEAD_NUMBERS = 2
/** Offset of the sub revision within an entry of a block, in 32-bit words. */
const SUB_WORD = 2
/** Capacities of the smallest and the largest blocks in revisions, as powers of two. */
const SMALLEST = 1
const LARGEST = 9

/** Ids have 32 bits, which limits the memory to 32 GiB. */
const PAGES_MAX = 2 ** (32 - PAGE_BITS)

/** The empty chain; no block has this id. */
export const NO_CHAIN = 0

/** Reports whether a read at `at` that sees the sub revisions below `subLimit` sees the revision (main, sub). */
export const isRevisionBefore = (main: number, sub: number, at: number, subLimit: number): boolean =>
  main < at || (main === at && sub < subLimit)

/** Receives a revision with its sizes (see `unpackSizes`), which are 0 for a tombstone. Returns whether to continue. */
export type RevisionVisitor = (main: number, sub: number, sizes: number) => boolean

/** Limits one revision to 2^28 changes; beyond that an assertion stops the member. No key index holds so many keys. */
const SUB_BITS = 28
const SUB_MASK = (1 << SUB_BITS) - 1
/** Exclusive upper bound of the encoded size of a KeyValue's lease field. */
export const LEASE_BYTES_END = 16

/** Returns the sub revision of the two words at `pos`. */
export const unpackSubRevision = (words: Uint32Array, pos: number): number => words[pos]! & SUB_MASK

/** Returns the packed sizes in the two words at `pos`: KeyValue size * `LEASE_BYTES_END` + size of the lease field. */
export const unpackSizes = (words: Uint32Array, pos: number): number =>
  words[pos + 1]! * LEASE_BYTES_END + (words[pos]! >>> SUB_BITS)

export function setSubAndSizes(words: Uint32Array, pos: number, sub: number, sizes: number): void {
  invariant(sub <= SUB_MASK, 'too many changes in one revision')
  words[pos] = sub | (sizes << SUB_BITS)
  words[pos + 1] = sizes / LEASE_BYTES_END
}

class Page {
  readonly numbers: Float64Array
  /** View of `numbers` as 32-bit words: number i is the words 2i and 2i + 1. */
  readonly words: Uint32Array
  /** Capacity of its blocks: `1 << size` revisions. */
  readonly size: number

  constructor(numbers: number, size: number) {
    this.numbers = new Float64Array(numbers)
    this.words = new Uint32Array(this.numbers.buffer)
    this.size = size
  }
}

const NO_PAGE = new Page(0, 0)

/** Returns the length, in doubles, of a block for `1 << size` revisions. */
const blockNumbers = (size: number): number => HEAD_NUMBERS + (2 << size)

/** Stores the chains of all keys. A chain's id is that of its newest block, so `push` may change it. */
export class RevisionChains {
  readonly #table = new PageTable(NO_PAGE, PAGES_MAX)
  readonly #pages = this.#table.pages
  /** One allocator for each block size. */
  readonly #supplies = Array.from({ length: LARGEST + 1 }, (_, size) => {
    const numbersPerSlot = blockNumbers(size)
    const slotsPerPage = Math.floor(PAGE_NUMBERS / numbersPerSlot)
    return new SlotAllocator(this.#table, { slotsPerPage, numbersPerSlot, newPage: () => new Page(PAGE_NUMBERS, size) })
  })
  #usedNumbers = 0
  // Result of `newestAt`.
  main = 0
  sub = 0
  sizes = 0
  /** Number of revisions after the one found. */
  newer = 0

  constructor() {
    // The first page holds no block, so that ids start after NO_CHAIN.
    this.#table.add(NO_PAGE)
  }

  /** Allocated memory in bytes. */
  get bytes(): number {
    return this.#table.bytes
  }

  /** Memory of the blocks in use. */
  get usedBytes(): number {
    return this.#usedNumbers * Float64Array.BYTES_PER_ELEMENT
  }

  /** Adds a revision at the end of `chain`, and returns the new id of the chain. */
  push(chain: number, main: number, sub: number, sizes: number): number {
    let block = chain
    if (chain === NO_CHAIN) block = this.#take(SMALLEST, NO_CHAIN)
    else {
      const { numbers, size } = this.#page(chain)
      if (numbers[place(chain) + COUNT] === 1 << size) block = this.#take(Math.min(size + 1, LARGEST), chain)
    }
    const { numbers, words } = this.#page(block)
    const at = place(block)
    const count = numbers[at + COUNT]!
    const end = at + HEAD_NUMBERS + 2 * count
    numbers[end] = main
    setSubAndSizes(words, 2 * end + SUB_WORD, sub, sizes)
    numbers[at + COUNT] = count + 1
    return block
  }

  /** Finds the newest revision before (`at`, `subLimit`); false when there is none. */
  newestAt(chain: number, at: number, subLimit = Infinity): boolean {
    this.newer = 0
    for (let block = chain; block !== NO_CHAIN; block = this.#older(block)) {
      const page = this.#page(block)
      const { numbers, words } = page
      const i = newestIn(page, place(block), at, subLimit)
      const count = numbers[place(block) + COUNT]!
      this.newer += count - 1 - i
      if (i < 0) continue
      const found = place(block) + HEAD_NUMBERS + 2 * i
      this.main = numbers[found]!
      this.sub = unpackSubRevision(words, 2 * found + SUB_WORD)
      this.sizes = unpackSizes(words, 2 * found + SUB_WORD)
      return true
    }
    return false
  }

  /** Visits the revisions before (`at`, `subLimit`), newest first. Returns false if `visit` stopped it. */
  visitBefore(chain: number, at: number, subLimit: number, visit: RevisionVisitor): boolean {
    for (let block = chain; block !== NO_CHAIN; block = this.#older(block)) {
      const page = this.#page(block)
      const { numbers, words } = page
      const first = place(block) + HEAD_NUMBERS
      if (!isRevisionBefore(numbers[first]!, unpackSubRevision(words, 2 * first + SUB_WORD), at, subLimit)) continue
      for (let pos = first + 2 * newestIn(page, place(block), at, subLimit); pos >= first; pos -= 2)
        if (!visit(numbers[pos]!, unpackSubRevision(words, 2 * pos + SUB_WORD), unpackSizes(words, 2 * pos + SUB_WORD)))
          return false
    }
    return true
  }

  /** Drops the revisions before the newest one with a main revision of at most `at`. */
  dropBefore(chain: number, at: number): void {
    for (let block = chain; block !== NO_CHAIN; block = this.#older(block)) {
      const page = this.#page(block)
      const { numbers } = page
      const head = place(block)
      const i = newestIn(page, head, at)
      if (i < 0) continue
      const first = head + HEAD_NUMBERS
      const count = numbers[head + COUNT]!
      numbers.copyWithin(first, first + 2 * i, first + 2 * count)
      numbers[head + COUNT] = count - i
      this.giveBack(numbers[head + OLDER]!)
      numbers[head + OLDER] = NO_CHAIN
      return
    }
  }

  /** Frees all blocks of `chain`, which must not be used any more. */
  giveBack(chain: number): void {
    for (let block = chain; block !== NO_CHAIN;) {
      const { numbers, size } = this.#page(block)
      const older = numbers[place(block) + OLDER]!
      this.#supplies[size]!.giveBack(block >>> PAGE_BITS, place(block) / blockNumbers(size))
      this.#usedNumbers -= blockNumbers(size)
      block = older
    }
  }

  /** Allocates an empty block and links it to `older`, the next older block of its chain. */
  #take(size: number, older: number): number {
    const allocator = this.#supplies[size]!
    const slot = allocator.take()
    const block = allocator.pageNumber * PAGE_NUMBERS + slot * blockNumbers(size)
    this.#usedNumbers += blockNumbers(size)
    const { numbers } = this.#page(block)
    numbers[place(block) + OLDER] = older
    numbers[place(block) + COUNT] = 0
    return block
  }

  #older(block: number): number {
    return this.#page(block).numbers[place(block) + OLDER]!
  }

  #page(block: number): Page {
    return this.#pages[block >>> PAGE_BITS]!
  }
}

/** Offset of a block in its page. */
const place = (block: number): number => block & (PAGE_NUMBERS - 1)

/** Returns the position of the newest revision before (`at`, `subLimit`) in the block at `head`; -1 if none. */
const newestIn = ({ numbers, words }: Page, head: number, at: number, subLimit = Infinity): number => {
  let lo = 0
  let hi = numbers[head + COUNT]!
  while (lo < hi) {
    const mid = (lo + hi) >>> 1
    const pos = head + HEAD_NUMBERS + 2 * mid
    if (isRevisionBefore(numbers[pos]!, unpackSubRevision(words, 2 * pos + SUB_WORD), at, subLimit)) lo = mid + 1
    else hi = mid
  }
  return lo - 1
}
