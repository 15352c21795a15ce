// A binary heap of alarms by time. Each alarm stores its slot, so moving or removing it needs no search.

/** A deadline in the heap, unrelated to etcd's alarms. Those with equal times are sorted by `order`. */
export class HeapDeadline<T> {
  readonly owner: T
  readonly order: number
  timeMs = Infinity
  /** Position in the heap; meaningless while the alarm is not in it. Written only by the heap. */
  slot = -1

  constructor(owner: T, order: number) {
    this.owner = owner
    this.order = order
  }
}

export class DeadlineHeap<T> {
  #deadlines: HeapDeadline<T>[] = []

  get size(): number {
    return this.#deadlines.length
  }

  peek(): HeapDeadline<T> | undefined {
    return this.#deadlines[0]
  }

  /** Removes and returns the earliest alarm. */
  shift(): HeapDeadline<T> | undefined {
    const first = this.#deadlines[0]
    if (first !== undefined) this.delete(first)
    return first
  }

  /** Sets the time of an alarm, and adds the alarm if it is missing. */
  set(deadline: HeapDeadline<T>, timeMs: number): void {
    deadline.timeMs = timeMs
    if (!this.#has(deadline)) {
      deadline.slot = this.#deadlines.length
      this.#deadlines.push(deadline)
    }
    this.#rise(deadline)
    this.#sink(deadline)
  }

  /** Removes an alarm; does nothing if it is missing. */
  delete(deadline: HeapDeadline<T>): void {
    const { slot } = deadline
    if (!this.#has(deadline)) return
    const last = this.#deadlines.pop()!
    deadline.slot = -1
    if (last === deadline) return
    this.#put(last, slot)
    this.#rise(last)
    this.#sink(last)
  }

  clear(): void {
    this.#deadlines = []
  }

  #has(deadline: HeapDeadline<T>): boolean {
    return deadline.slot >= 0 && this.#deadlines[deadline.slot] === deadline
  }

  #rise(deadline: HeapDeadline<T>): void {
    for (;;) {
      const parent = this.#deadlines[(deadline.slot - 1) >> 1]
      if (deadline.slot === 0 || parent === undefined || !before(deadline, parent)) return
      this.#swap(deadline, parent)
    }
  }

  #sink(deadline: HeapDeadline<T>): void {
    for (;;) {
      const left = this.#deadlines[2 * deadline.slot + 1]
      const right = this.#deadlines[2 * deadline.slot + 2]
      if (left === undefined) return
      const child = right !== undefined && before(right, left) ? right : left
      if (!before(child, deadline)) return
      this.#swap(child, deadline)
    }
  }

  #swap(a: HeapDeadline<T>, b: HeapDeadline<T>): void {
    const { slot } = a
    this.#put(a, b.slot)
    this.#put(b, slot)
  }

  #put(deadline: HeapDeadline<T>, slot: number): void {
    this.#deadlines[slot] = deadline
    deadline.slot = slot
  }
}

const before = <T>(a: HeapDeadline<T>, b: HeapDeadline<T>): boolean =>
  a.timeMs < b.timeMs || (a.timeMs === b.timeMs && a.order < b.order)
