// The store of the witness: objects with conditional writes, behind a network that delays, repeats and loses requests.

import { createHash } from 'node:crypto'
import type { SeededRandom } from '#support/base.ts'
import type { WitnessRecord } from '#src/core/raft/index.ts'
import type { StoredObject, WitnessStore } from '#src/env/index.ts'
import { decodeRecord } from '#src/member/witness/record.ts'
import type { ProcessClock, Timeline } from '../client/clock.ts'

const USUAL_URL = 's3://bucket/pair'
export const WITNESS = `--quorate-witness=${USUAL_URL}`

/** Longest times for which a request is held up: until the partner's overtakes it, and beyond all timeouts. */
const LATE_MS_MAX = [1500, 3000, 12_000]

const isProbe = (name: string): boolean => name.startsWith('probe-')

export class Bucket {
  /** Objects by their URL. One without `writtenMs` has no known age. */
  readonly objects = new Map<string, Omit<StoredObject, 'ageMs'> & { readonly writtenMs?: number }>()
  /** Hosts whose packets do not reach the bucket, and hosts whose credentials it refuses. */
  readonly cut = new Set<string>()
  readonly refused = new Set<string>()
  /** Hosts whose requests arrive, but which get no response. */
  readonly deaf = new Set<string>()
  roundTripMs = 50
  /**
   * Percent of the swaps that are lost, are held up, arrive twice, or lose their response; each of these. Other requests
   * have a fifth of that trouble, or a member would hardly ever get as far as a swap.
   */
  troublePercent = 0
  ignoresConditions = false
  /** Like MinIO, it accepts any ETag for a missing object. */
  isLenient = false
  /** Requests for the record and the marks, and those of the members' check of the store. */
  requests = 0
  checkRequests = 0
  /** Swaps that have yet to arrive. */
  swapsInFlight = 0
  /** Called when a host sends a swap, and when one takes effect that its sender has given up. */
  onSwap: ((host: string) => void) | undefined
  onLateSwap: (() => void) | undefined
  readonly #timeline: Timeline
  readonly #random: SeededRandom

  constructor(timeline: Timeline, random: SeededRandom) {
    this.#timeline = timeline
    this.#random = random
  }

  /** The record that `WITNESS` names. */
  get record(): WitnessRecord | undefined {
    const object = this.objects.get(`${USUAL_URL}/witness`)
    return object && decodeRecord(object.bytes)
  }

  deleteRecord(): void {
    this.objects.delete(`${USUAL_URL}/witness`)
  }

  /** The records below all prefixes. */
  get records(): WitnessRecord[] {
    return [...this.objects.values()].flatMap(({ bytes }) => decodeRecord(bytes) ?? [])
  }

  #read(url: string): StoredObject | undefined {
    const object = this.objects.get(url)
    if (object === undefined) return undefined
    const { nowMs } = this.#timeline
    const { bytes, tag, writtenMs = nowMs } = object
    // The dates of HTTP have whole seconds.
    return { bytes, tag, ageMs: 1000 * (Math.floor(nowMs / 1000) - Math.floor(writtenMs / 1000)) }
  }

  /** Returns the store of one process. */
  storeOf(url: string, host: string, clock: ProcessClock): WitnessStore {
    const send = <T>(name: string, signal: AbortSignal, swaps: 0 | 1, serve: () => T): Promise<T> =>
      new Promise((resolve, reject) => {
        const timeline = this.#timeline
        const hasTrouble = (): boolean => this.#random.below(swaps > 0 ? 100 : 500) < this.troublePercent
        const delayMs = (): number =>
          this.roundTripMs / 2 + (hasTrouble() ? this.#random.below(this.#random.pick(LATE_MS_MAX)) : 0)
        const respond = (settle: () => void): void => {
          if (!hasTrouble())
            timeline.after(delayMs(), () => this.cut.has(host) || this.deaf.has(host) || clock.run(settle))
        }
        const arrive = (): void => {
          this.swapsInFlight -= swaps
          if (this.refused.has(host)) return respond(() => reject(new Error(`${url}: the token has expired`)))
          const result = serve()
          respond(() => resolve(result))
        }
        this[isProbe(name) ? 'checkRequests' : 'requests']++
        signal.addEventListener('abort', () => reject(new Error(`${url}: no response`)))
        if (this.cut.has(host) || hasTrouble()) return
        const depart = (): void => {
          this.swapsInFlight += swaps
          timeline.after(delayMs(), arrive)
        }
        depart()
        if (hasTrouble()) depart()
        if (swaps > 0) this.onSwap?.(host)
      })
    return {
      url,
      read: (name, signal) => send(name, signal, 0, () => this.#read(`${url}/${name}`)),
      swap: (name, tag, bytes, signal) =>
        send(name, signal, isProbe(name) ? 0 : 1, () => {
          const object = this.objects.get(`${url}/${name}`)
          const isUnchecked = this.ignoresConditions || (this.isLenient && object === undefined)
          if (!isUnchecked && object?.tag !== tag) return false
          const writtenMs = this.#timeline.nowMs
          this.objects.set(`${url}/${name}`, { bytes, tag: createHash('md5').update(bytes).digest('hex'), writtenMs })
          if (name === 'witness' && (signal.aborted || clock.isEnded)) this.onLateSwap?.()
          return true
        }),
    }
  }
}
