// Looks up the host names of members. A search domain that does not respond makes each lookup take ten seconds or more,
// while members dial every few hundred milliseconds. So:
//
// - all callers share one lookup per name;
// - a caller gets the previous result, if it is recent, instead of waiting for a slow lookup.

import type { LookupAddress } from 'node:dns'
import { type LookupFunction, isIP } from 'node:net'
import type { Clock } from '../env/index.ts'
import { LookupFailed, systemResolver } from '../host/index.ts'

export const LOOKUP_LIMITS = {
  /** Maximum number of host names that are cached or being looked up. */
  names: 256,
  /** Time that a caller waits for a lookup before it gets the previous result instead. */
  slowMs: 500,
  /** Greatest age of a previous result that may be used in place of a slow lookup. */
  recentMs: 120_000,
} as const

type Addresses = readonly LookupAddress[]

interface NameState {
  readonly host: string
  /** The lookup in progress, if any. */
  next: Promise<Addresses> | undefined
  /** The last finished lookup; it may have failed. */
  last: { readonly result: Promise<Addresses>; readonly atMs: number; readonly isSlow: boolean } | undefined
}

export class NameLookups {
  readonly #lookup: (host: string) => Promise<Addresses>
  readonly #clock: Pick<Clock, 'monotonicMs' | 'after'>
  readonly #names = new Map<string, NameState>()

  constructor(lookup: (host: string) => Promise<Addresses>, clock: Pick<Clock, 'monotonicMs' | 'after'>) {
    this.#lookup = lookup
    this.#clock = clock
  }

  /**
   * Returns the addresses of `host`, or rejects with the resolver's error. There is no timeout. With `mayBeOld`, a
   * recent previous result is returned if the lookup is slow.
   */
  addressesOf(host: string, mayBeOld = true): Promise<Addresses> {
    const name = this.#names.get(host) ?? this.#add(host)
    if (name === undefined) return Promise.reject(new LookupFailed(`lookup ${host}: too many lookups`))
    const next = (name.next ??= this.#start(name))
    const { last } = name
    if (!mayBeOld || last === undefined || this.#clock.monotonicMs() - last.atMs > LOOKUP_LIMITS.recentMs) return next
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

  #start(name: NameState): Promise<Addresses> {
    const startedMs = this.#clock.monotonicMs()
    const result = this.#lookup(name.host)
    const finish = (): void => {
      const atMs = this.#clock.monotonicMs()
      name.last = { result, atMs, isSlow: atMs - startedMs > LOOKUP_LIMITS.slowMs }
      name.next = undefined
    }
    result.then(finish, finish)
    return result
  }
}

const lookup = async (host: string): Promise<Addresses> =>
  (await systemResolver.addresses(host)).map((address) => ({ address, family: isIP(address) }))

/** The lookup cache that the whole process shares. */
const system = new NameLookups(lookup, {
  monotonicMs: () => performance.now(),
  after: (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs)
    return { cancel: () => clearTimeout(timer) }
  },
})

/** Resolves a member's host name through the process-wide cache; see `NameLookups.addressesOf`. */
export const memberAddresses = (host: string, mayBeOld?: boolean): Promise<Addresses> =>
  system.addressesOf(host, mayBeOld)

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
