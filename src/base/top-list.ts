/** The first `lengthMax` items in an order, out of any number. Of equal items the earlier ones stay. */
export class TopList<T> {
  /** Items in order. */
  readonly items: T[] = []
  readonly #lengthMax: number
  readonly #compare: (a: T, b: T) => number

  /** `lengthMax` is at least 1. `compare` is negative if `a` comes first. */
  constructor(lengthMax: number, compare: (a: T, b: T) => number) {
    this.#lengthMax = lengthMax
    this.#compare = compare
  }

  /** The item that the next better one replaces; undefined while there is room. */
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
