// Counts the work of event-loop turns without the product's help, and lets simulated time pass with it.
//
//   items   visits of index records, and elements that JavaScript's iterators and whole-array methods go through
//   bytes   bytes copied into typed arrays
//   reads   blocking reads of rows
import type { HandClock } from '#support/env.ts'
import { KeyRecord } from '#src/core/mvcc/keys/key-record.ts'

export interface Work {
  items: number
  bytes: number
  reads: number
}

/** A slow machine, so that small stores need many slices. */
const MS_PER_ITEM = 0.005
const MS_PER_BYTE = 1 / 100_000
export const MS_PER_READ = 2
const MS_PER_TURN = 0.2

type Method = (this: never, ...args: never[]) => unknown

/** Replaces a method, and returns a function that puts it back. */
export function replace(owner: object, name: string, wrap: (original: Method) => Method): () => void {
  const methods = owner as Record<string, Method | undefined>
  const original = methods[name]
  if (original === undefined) throw new Error(`no method ${name}`)
  methods[name] = wrap(original)
  return () => void (methods[name] = original)
}

export class Meter {
  /** Work of the current turn, and the most of each kind in any turn. */
  readonly work: Work = { items: 0, bytes: 0, reads: 0 }
  readonly worst: Work = { items: 0, bytes: 0, reads: 0 }
  /** Simulated time of the longest turn. */
  longestTurnMs = 0
  readonly #clock: HandClock
  readonly #undo: (() => void)[] = []
  #turnStartMs = 0

  constructor(clock: HandClock) {
    this.#clock = clock
  }

  /** Counts, and moves the clock, until `stop`. */
  start(): void {
    const { work } = this
    work.reads = 0
    const count = (owner: object, name: string, kind: keyof Work, amount: (self: never, first: never) => number) =>
      this.#undo.push(
        replace(
          owner,
          name,
          (original) =>
            function (...args) {
              work[kind] += amount(this, args[0]!)
              return Reflect.apply(original, this, args)
            },
        ),
      )
    const nowMs = this.#clock.monotonicMs.bind(this.#clock)
    this.#undo.push(
      replace(this.#clock, 'monotonicMs', () => () => Math.max(nowMs(), this.#turnStartMs) + this.#workMs()),
    )
    count(KeyRecord.prototype, 'moveTo', 'items', () => 1)
    const typedArrays = Object.getPrototypeOf(Uint8Array.prototype) as object
    const length = (list: ArrayLike<unknown>): number => list.length
    count(typedArrays, 'set', 'bytes', (_, source) => length(source))
    count(Buffer, 'concat', 'bytes', (_, list: Uint8Array[]) => list.reduce((sum, one) => sum + one.length, 0))
    count(typedArrays, 'sort', 'items', length)
    for (const name of ['map', 'filter', 'sort', 'forEach', 'flatMap']) count(Array.prototype, name, 'items', length)
    for (const kind of [[], new Map(), new Set()])
      count(Object.getPrototypeOf(kind.values()) as object, 'next', 'items', () => 1)
  }

  stop(): void {
    while (this.#undo.length > 0) this.#undo.pop()!()
    this.#clock.skip(Math.max(0, this.#turnStartMs - this.#clock.monotonicMs()) + this.#workMs())
    this.#endTurn()
  }

  /** Runs work of the simulated disk or client, which does not count. */
  aside<T>(run: () => T): T {
    const { items, bytes } = this.work
    try {
      return run()
    } finally {
      this.work.items = items
      this.work.bytes = bytes
    }
  }

  /** One turn: the timers that came due during the last one, then all that waits for a turn. */
  async turn(idleMs = MS_PER_TURN): Promise<void> {
    const tookMs = this.#workMs() + idleMs
    this.#turnStartMs = this.#clock.monotonicMs() + idleMs
    this.#endTurn()
    this.#clock.tick(tookMs)
    await this.#clock.turn()
  }

  /** Turns until `isDone`; idle turns take longer, so that waits for timers are short. */
  async until(isDone: () => boolean, limitMs = 600_000): Promise<void> {
    const endMs = this.#clock.monotonicMs() + limitMs
    while (!isDone()) {
      if (this.#clock.monotonicMs() > endMs) throw new Error(`not within ${limitMs} ms`)
      await this.turn(this.work.items < 50 ? 2 : MS_PER_TURN)
    }
  }

  async drive<T>(work: Promise<T>): Promise<T> {
    let isOver = false
    const end = (): boolean => (isOver = true)
    work.then(end, end)
    await this.until(() => isOver)
    return work
  }

  #workMs(): number {
    const { items, bytes, reads } = this.work
    return items * MS_PER_ITEM + bytes * MS_PER_BYTE + reads * MS_PER_READ
  }

  #endTurn(): void {
    const { work, worst } = this
    this.longestTurnMs = Math.max(this.longestTurnMs, this.#workMs())
    worst.items = Math.max(worst.items, work.items)
    worst.bytes = Math.max(worst.bytes, work.bytes)
    worst.reads = Math.max(worst.reads, work.reads)
    work.items = work.bytes = work.reads = 0
  }
}
