// Sorts exactly as Go's `sort.Sort` does (src/sort/zsortinterface.go, since Go 1.19), including the order in which it
// leaves equal elements. etcd sorts a role's permissions with it, and that order decides which permission a later grant
// replaces. With another sort, members could end with different permissions.
//
// The algorithm is pattern-defeating quicksort. Short parts are sorted by insertion, and others are partitioned around
// a median. A part that looks sorted is tried by insertion first. After an unbalanced partition some elements are
// shuffled, and after too many of them heapsort takes over. The shuffle is deterministic: its seed is the length.

/** Reports whether `a` must come before `b`. */
type Less<T> = (a: T, b: T) => boolean

/** Sorts `items` in place and returns it. */
export function goSorted<T>(items: T[], less: Less<T>): T[] {
  if (items.length > 1) new Sorter(items, less).sort(0, items.length, bitsOf(items.length))
  return items
}

const INSERTION_MAX = 12
/** Minimum length of a part for choosing a median of medians as pivot, and for moving elements in `#mend`. */
const LONG = 50
const MENDED_PAIRS_MAX = 5
/** Maximum of swaps in `#choosePivot`: three for each of four medians. Reaching it suggests a descending order. */
const ALL_EXCHANGED = 12

/** Number of bits without leading zeros. */
const bitsOf = (n: number): number => 32 - Math.clz32(n)

class Sorter<T> {
  readonly #items: T[]
  readonly #less: Less<T>

  constructor(items: T[], less: Less<T>) {
    this.#items = items
    this.#less = less
  }

  /** Sorts `[from, to)`. After `lopsidedLeft` more unbalanced partitions, it switches to heapsort. */
  sort(from: number, to: number, lopsidedLeft: number): void {
    let wasBalanced = true
    let wasPartitioned = true
    while (to - from > INSERTION_MAX) {
      const length = to - from
      if (lopsidedLeft === 0) return this.#heapSort(from, to)
      if (!wasBalanced) {
        this.#scatter(from, length)
        lopsidedLeft--
      }
      let { pivot, exchanges } = this.#choosePivot(from, length)
      if (exchanges === ALL_EXCHANGED) {
        this.#reverse(from, to)
        pivot = to - 1 - (pivot - from)
        exchanges = 0
      }
      if (wasBalanced && wasPartitioned && exchanges === 0 && this.#mend(from, to)) return
      if (from > 0 && !this.#isLess(from - 1, pivot)) {
        // The pivot equals the element before this part, so it is the part's minimum. Its equals need no sorting.
        from = this.#partitionEqual(from, to, pivot)
        continue
      }
      const { middle, isUnchanged } = this.#partition(from, to, pivot)
      wasPartitioned = isUnchanged
      wasBalanced = Math.min(middle - from, to - middle) >= Math.floor(length / 8)
      if (middle - from < to - middle) {
        this.sort(from, middle, lopsidedLeft)
        from = middle + 1
      } else {
        this.sort(middle + 1, to, lopsidedLeft)
        to = middle
      }
    }
    for (let i = from + 1; i < to; i++) this.#moveDown(i, from)
  }

  #isLess(i: number, j: number): boolean {
    return this.#less(this.#items[i]!, this.#items[j]!)
  }

  #swap(i: number, j: number): void {
    const item = this.#items[i]!
    this.#items[i] = this.#items[j]!
    this.#items[j] = item
  }

  #reverse(from: number, to: number): void {
    for (let i = from, j = to - 1; i < j; i++, j--) this.#swap(i, j)
  }

  /** Moves an element towards `first` past all greater ones. */
  #moveDown(i: number, first: number): void {
    for (; i > first && this.#isLess(i, i - 1); i--) this.#swap(i, i - 1)
  }

  /** Moves some elements that are out of order. Returns true when all are sorted then. */
  #mend(from: number, to: number): boolean {
    let i = from + 1
    for (let pairs = 0; pairs < MENDED_PAIRS_MAX; pairs++) {
      while (i < to && !this.#isLess(i, i - 1)) i++
      if (i === to) return true
      if (to - from < LONG) return false
      this.#swap(i, i - 1)
      // Like Go, move the element down as far as index 0, and not only to `from`.
      if (i - from >= 2) this.#moveDown(i - 1, 0)
      if (to - i >= 2) for (let j = i + 1; j < to && this.#isLess(j, j - 1); j++) this.#swap(j, j - 1)
    }
    return false
  }

  /** Exchanges three elements in the middle with others, chosen by a xorshift generator. */
  #scatter(from: number, length: number): void {
    let random = BigInt(length)
    const mask = (1n << BigInt(bitsOf(length))) - 1n
    const middle = from + Math.floor(length / 4) * 2
    for (let i = middle - 1; i <= middle + 1; i++) {
      random ^= BigInt.asUintN(64, random << 13n)
      random ^= random >> 7n
      random ^= BigInt.asUintN(64, random << 17n)
      const other = Number(random & mask)
      this.#swap(i, from + (other >= length ? other - length : other))
    }
  }

  #choosePivot(from: number, length: number): { pivot: number; exchanges: number } {
    let exchanges = 0
    const median = (...places: [number, number, number]): number => {
      for (const i of [0, 1, 0]) {
        const [a, b] = [places[i]!, places[i + 1]!]
        if (!this.#isLess(b, a)) continue
        places[i] = b
        places[i + 1] = a
        exchanges++
      }
      return places[1]
    }
    const quarter = Math.floor(length / 4)
    const around = (i: number): number => (length < LONG ? i : median(i - 1, i, i + 1))
    const pivot = median(around(from + quarter), around(from + quarter * 2), around(from + quarter * 3))
    return { pivot, exchanges }
  }

  /** Moves smaller elements before the pivot and the others after it. `isUnchanged`: only the pivot had to move. */
  #partition(from: number, to: number, pivot: number): { middle: number; isUnchanged: boolean } {
    this.#swap(from, pivot)
    let [i, j] = [from + 1, to - 1]
    for (let exchanges = 0; ; exchanges++) {
      while (i <= j && this.#isLess(i, from)) i++
      while (i <= j && !this.#isLess(j, from)) j--
      if (i > j) {
        this.#swap(j, from)
        return { middle: j, isUnchanged: exchanges === 0 }
      }
      this.#swap(i++, j--)
    }
  }

  /** Moves the elements that equal the pivot, which is the minimum, to the front. Returns where the others start. */
  #partitionEqual(from: number, to: number, pivot: number): number {
    this.#swap(from, pivot)
    let [i, j] = [from + 1, to - 1]
    for (;;) {
      while (i <= j && !this.#isLess(from, i)) i++
      while (i <= j && this.#isLess(from, j)) j--
      if (i > j) return i
      this.#swap(i++, j--)
    }
  }

  #heapSort(from: number, to: number): void {
    const length = to - from
    for (let i = (length - 1) >> 1; i >= 0; i--) this.#sink(from, i, length)
    for (let i = length - 1; i >= 0; i--) {
      this.#swap(from, from + i)
      this.#sink(from, 0, i)
    }
  }

  /** Restores the heap `[from, from + length)` below its element `i`. */
  #sink(from: number, i: number, length: number): void {
    for (let child = 2 * i + 1; child < length; child = 2 * i + 1) {
      if (child + 1 < length && this.#isLess(from + child, from + child + 1)) child++
      if (!this.#isLess(from + i, from + child)) return
      this.#swap(from + i, from + child)
      i = child
    }
  }
}
