// Looks up the host names of members. The system's resolver blocks a thread of libuv's pool, which also does the disk's
// work, and cannot be cancelled. A search domain that does not respond makes each lookup take ten seconds or more,
// while members dial every few hundred milliseconds. So:
//
// - all callers share one lookup per name;
// - two lookups run at a time, and only one of them for a name that was slow before;
// - a caller gets the previous result, if it is recent, instead of waiting for a slow lookup.
//
// Rejected: `dns.resolve`, which needs no thread but ignores /etc/hosts and nsswitch.conf.

import type { LookupAddress } from 'node:dns'
import { lookup } from 'node:dns/promises'
import type { LookupFunction } from 'node:net'
import type { Clock } from '../env/index.js'

export const LOOKUP_LIMITS = {
  /** Half of libuv's default pool. */
  running: 2,
  /** Names that are remembered or wait for their lookup. */
  names: 256,
  /** A lookup that takes longer is slow. */
  slowMs: 500,
  /** Age up to which a result stands in for a slow lookup. */
  recentMs: 120_000,
} as const

type Addresses = readonly LookupAddress[]

interface NameState {
  readonly host: string
  /** Lookup that runs or waits. */
  next: Promise<Addresses> | undefined
  /** The last finished lookup; it may have failed. */
  last: { readonly result: Promise<Addresses>; readonly atMs: number; readonly isSlow: boolean } | undefined
}

export class NameLookups {
  readonly #lookup: (host: string) => Promise<Addresses>
  readonly #clock: Pick<Clock, 'monotonicMs' | 'after'>
  readonly #names = new Map<string, NameState>()
  /** Starts the lookup of each waiting name, oldest first. */
  readonly #waiting = new Map<NameState, () => void>()
  readonly #running = new Set<NameState>()

  constructor(lookup: (host: string) => Promise<Addresses>, clock: Pick<Clock, 'monotonicMs' | 'after'>) {
    this.#lookup = lookup
    this.#clock = clock
  }

  /** Returns the addresses of `host`, however long the resolver takes. Rejects with the resolver's error. */
  addressesOf(host: string): Promise<Addresses> {
    const name = this.#names.get(host) ?? this.#add(host)
    if (name === undefined) return Promise.reject(new Error(`lookup ${host}: too many lookups`))
    const next = (name.next ??= this.#enqueue(name))
    const { last } = name
    if (last === undefined || this.#clock.monotonicMs() - last.atMs > LOOKUP_LIMITS.recentMs) return next
    if (last.isSlow) return last.result
    return new Promise((resolve) => {
      const timer = this.#clock.after(LOOKUP_LIMITS.slowMs, () => resolve(last.result))
      const finish = (): void => {
        timer.cancel()
        resolve(next)
      }
      next.then(finish, finish)
    })
  }

  #add(host: string): NameState | undefined {
    if (this.#names.size >= LOOKUP_LIMITS.names) {
      const idle = [...this.#names.values()].find(({ next }) => next === undefined)
      if (idle === undefined) return undefined
      this.#names.delete(idle.host)
    }
    const name: NameState = { host, next: undefined, last: undefined }
    this.#names.set(host, name)
    return name
  }

  #enqueue(name: NameState): Promise<Addresses> {
    let startedMs = 0
    const result = new Promise<void>((start) => this.#waiting.set(name, start)).then(() => {
      startedMs = this.#clock.monotonicMs()
      return this.#lookup(name.host)
    })
    const finish = (): void => {
      const atMs = this.#clock.monotonicMs()
      name.last = { result, atMs, isSlow: atMs - startedMs > LOOKUP_LIMITS.slowMs }
      name.next = undefined
      this.#running.delete(name)
      this.#startNext()
    }
    result.then(finish, finish)
    this.#startNext()
    return result
  }

  #startNext(): void {
    for (const [name, start] of this.#waiting) {
      if (this.#running.size === LOOKUP_LIMITS.running) return
      if (wasSlow(name) && [...this.#running].some(wasSlow)) continue
      this.#waiting.delete(name)
      this.#running.add(name)
      start()
    }
  }
}

const wasSlow = ({ last }: NameState): boolean => last?.isSlow === true

/** One for the process, as the thread pool is. */
const system = new NameLookups((host) => lookup(host, { all: true }), {
  monotonicMs: () => performance.now(),
  after: (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs)
    return { cancel: () => clearTimeout(timer) }
  },
})

/** See `NameLookups.addressesOf`. */
export const memberAddresses = (host: string): Promise<Addresses> => system.addressesOf(host)

/** Adapts `addressesOf` to the option `lookup` of `node:net`. Addresses of the local address's family go first. */
export const socketLookup =
  (localFamily: number, addressesOf = memberAddresses): LookupFunction =>
  (host, { all }, callback) => {
    addressesOf(host).then(
      (found) => {
        const first = found.find(({ family }) => family === localFamily) ?? found[0]!
        if (all === true) callback(null, [...found])
        else callback(null, first.address, first.family)
      },
      (error: NodeJS.ErrnoException) => callback(error, ''),
    )
  }
