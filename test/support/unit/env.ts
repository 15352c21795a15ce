/* oxlint-disable eslint-js/no-restricted-syntax -- turns of the real event loop let promises settle, for tests only */
// For tests of all directories: a clock that they move, so that all that depends on time or turns runs in a fixed order
// on any machine.

import type { Clock, Timer } from '#src/env/clock.ts'
import './poison.ts'

interface Scheduled {
  dueMs: number
  readonly periodMs: number | undefined
  readonly callback: () => void
}

export interface HandClockOptions {
  readonly startMs?: number
  readonly turns?: 'hand' | 'process'
  /** Each timer of `after` runs in the next turn and moves the time by its delay: nobody has to advance the clock. */
  readonly isQuick?: boolean
}

/** A timeout that takes no part in a test: no machine is slow enough to reach it. */
export const FAR_MS = 3_600_000

/** Later than today: deadlines that libraries compare with the real time are not over. */
const START_WALL_MS = Date.UTC(2030, 0, 1)
/** Turns without any passing time, beyond which the work is considered endless. */
const TURNS_MAX = 100_000

export class HandClock implements Clock {
  /** Turns start by `turn`, `settle` and `advance`, or with those of the process, as code with sockets needs it. */
  turns: 'hand' | 'process'
  /** Time that each look at the clock takes: simulates slow work. */
  lookMs = 0
  #nowMs: number
  readonly #isQuick: boolean
  #timers: Scheduled[] = []
  #soon: (() => void)[] = []

  constructor({ startMs = 0, turns = 'hand', isQuick = false }: HandClockOptions = {}) {
    this.#nowMs = startMs
    this.turns = turns
    this.#isQuick = isQuick
  }

  monotonicMs(): number {
    return (this.#nowMs += this.lookMs)
  }

  wallMs(): number {
    return START_WALL_MS + this.#nowMs
  }

  after(delayMs: number, callback: () => void): Timer {
    const timer = this.#schedule(delayMs, undefined, callback)
    if (this.#isQuick) {
      this.soon(() => {
        if (!this.#timers.includes(timer)) return
        this.#nowMs += delayMs
        this.#run(timer)
      })
    }
    return { cancel: () => this.#drop(timer) }
  }

  every(periodMs: number, callback: () => void): Timer {
    const timer = this.#schedule(periodMs, periodMs, callback)
    return { cancel: () => this.#drop(timer) }
  }

  soon(callback: () => void): void {
    if (this.turns === 'hand') this.#soon.push(callback)
    else setImmediate(callback)
  }

  afterCallback(callback: () => void): void {
    queueMicrotask(callback)
  }

  yieldTurn(): Promise<void> {
    return new Promise((resolve) => this.soon(resolve))
  }

  /** Timers that are set. */
  get timers(): number {
    return this.#timers.length
  }

  /**
   * Moves the time and runs nothing, as in a paused process; due timers run late, with the next `tick` or `advance`.
   */
  skip(ms: number): void {
    this.#nowMs += ms
  }

  /** Moves the time and runs the due timers, each at its time, before it returns. Starts no turn. */
  tick(ms: number): void {
    const endMs = this.#nowMs + ms
    for (let next = this.#next(endMs); next !== undefined; next = this.#next(endMs)) this.#runAtItsTime(next)
    this.#nowMs = endMs
  }

  /** Moves the time; each timer runs in a turn of its own, at its time, with all that follows from it. */
  async advance(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms
    await this.settle()
    for (let next = this.#next(endMs); next !== undefined; next = this.#next(endMs)) {
      this.#runAtItsTime(next)
      await this.settle()
    }
    this.#nowMs = endMs
  }

  /**
   * As `advance` in small steps, until `done`.
   * @throws Error after `limitMs`.
   */
  async until(done: () => boolean, limitMs = 60_000): Promise<void> {
    const endMs = this.#nowMs + limitMs
    await this.settle()
    while (!done()) {
      if (this.#nowMs >= endMs) throw new Error(`not within ${limitMs} ms`)
      await this.advance(10)
    }
  }

  /** One turn: the callbacks that wait for it, then all promises that settle by themselves. False without callbacks. */
  async turn(): Promise<boolean> {
    await promises()
    const callbacks = this.#soon
    this.#soon = []
    for (const callback of callbacks) callback()
    await promises()
    return callbacks.length > 0
  }

  /** Turns until nobody asks for one any more. No time passes. */
  async settle(): Promise<void> {
    for (let turns = 0; await this.turn(); turns++) {
      if (turns > TURNS_MAX) throw new Error('work that never ends')
    }
  }

  #schedule(delayMs: number, periodMs: number | undefined, callback: () => void): Scheduled {
    const timer = { dueMs: this.#nowMs + delayMs, periodMs, callback }
    this.#timers.push(timer)
    return timer
  }

  #drop(timer: Scheduled): void {
    this.#timers = this.#timers.filter((other) => other !== timer)
  }

  /** The first timer that is due at `endMs`; of several for one time, the one that was set first. */
  #next(endMs: number): Scheduled | undefined {
    let next: Scheduled | undefined
    for (const timer of this.#timers) {
      if (timer.dueMs <= endMs && (next === undefined || timer.dueMs < next.dueMs)) next = timer
    }
    return next
  }

  #runAtItsTime(timer: Scheduled): void {
    this.#nowMs = Math.max(this.#nowMs, timer.dueMs)
    this.#run(timer)
  }

  #run(timer: Scheduled): void {
    if (timer.periodMs === undefined) this.#drop(timer)
    else timer.dueMs = this.#nowMs + timer.periodMs
    timer.callback()
  }
}

/** A clock for tests that don't care for time: everything goes on by itself, without waiting. */
export const quickClock = (): HandClock => new HandClock({ turns: 'process', isQuick: true })

/** In a process without I/O, one turn of the event loop runs every promise that can settle. */
const promises = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
