/** Keeps the `lengthMax` items that sort first among all that are added. In a tie, the item added earlier wins. */
export class TopList<T> {
  /** The retained items, sorted. */
  readonly items: T[] = []
  readonly #lengthMax: number
  readonly #compare: (a: T, b: T) => number

  /** `lengthMax` is at least 1. `compare` is negative if `a` comes first. */
  constructor(lengthMax: number, compare: (a: T, b: T) => number) {
    this.#lengthMax = lengthMax
    this.#compare = compare
  }

  /** The item that is evicted when a better one is added; undefined until the list is full. */
  get last(): T | undefined {
    return this.items.length < this.#lengthMax ? undefined : this.items[this.#lengthMax - 1]
  }

  /** Reports whether `add` would keep `item`. */
  admits(item: T): boolean {
    const { last } = this
    return last === undefined || this.#compare(item, last) < 0
  }

  add(item: T): void {
    if (!this.admits(item)) return
    const { items } = this
    let [lo, hi] = [0, items.length]
    while (lo < hi) {
      const mid = (lo + hi) >>> 1
      if (this.#compare(item, items[mid]!) < 0) hi = mid
      else lo = mid + 1
    }
    if (items.length === this.#lengthMax) items.pop()
    items.splice(lo, 0, item)
  }
}
