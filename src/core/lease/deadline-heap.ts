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
  #alarms: HeapDeadline<T>[] = []

  get size(): number {
    return this.#alarms.length
  }

  peek(): HeapDeadline<T> | undefined {
    return this.#alarms[0]
  }

  /** Removes and returns the earliest alarm. */
  shift(): HeapDeadline<T> | undefined {
    const first = this.#alarms[0]
    if (first !== undefined) this.delete(first)
    return first
  }

  /** Sets the time of an alarm, and adds the alarm if it is missing. */
  set(alarm: HeapDeadline<T>, timeMs: number): void {
    alarm.timeMs = timeMs
    if (!this.#has(alarm)) {
      alarm.slot = this.#alarms.length
      this.#alarms.push(alarm)
    }
    this.#rise(alarm)
    this.#sink(alarm)
  }

  /** Removes an alarm; does nothing if it is missing. */
  delete(alarm: HeapDeadline<T>): void {
    const { slot } = alarm
    if (!this.#has(alarm)) return
    const last = this.#alarms.pop()!
    alarm.slot = -1
    if (last === alarm) return
    this.#put(last, slot)
    this.#rise(last)
    this.#sink(last)
  }

  clear(): void {
    this.#alarms = []
  }

  #has(alarm: HeapDeadline<T>): boolean {
    return alarm.slot >= 0 && this.#alarms[alarm.slot] === alarm
  }

  #rise(alarm: HeapDeadline<T>): void {
    for (;;) {
      const parent = this.#alarms[(alarm.slot - 1) >> 1]
      if (alarm.slot === 0 || parent === undefined || !before(alarm, parent)) return
      this.#swap(alarm, parent)
    }
  }

  #sink(alarm: HeapDeadline<T>): void {
    for (;;) {
      const left = this.#alarms[2 * alarm.slot + 1]
      const right = this.#alarms[2 * alarm.slot + 2]
      if (left === undefined) return
      const child = right !== undefined && before(right, left) ? right : left
      if (!before(child, alarm)) return
      this.#swap(child, alarm)
    }
  }

  #swap(a: HeapDeadline<T>, b: HeapDeadline<T>): void {
    const { slot } = a
    this.#put(a, b.slot)
    this.#put(b, slot)
  }

  #put(alarm: HeapDeadline<T>, slot: number): void {
    this.#alarms[slot] = alarm
    alarm.slot = slot
  }
}

const before = <T>(a: HeapDeadline<T>, b: HeapDeadline<T>): boolean =>
  a.timeMs < b.timeMs || (a.timeMs === b.timeMs && a.order < b.order)
