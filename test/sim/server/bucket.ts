// The store of the witness: objects with conditional writes, behind a network that delays, repeats and loses requests.

import { createHash } from 'node:crypto'
import type { SeededRandom } from '#support/base.js'
import type { StoredObject, WitnessStore } from '#src/env/index.js'
import type { ProcessClock, Timeline } from '../client/clock.js'

export const WITNESS = '--quorate-witness=s3://bucket/pair'

/** Longest time for which a request is held up on its way. It is beyond all timeouts. */
const LATE_MS_MAX = 12_000

export class Bucket {
  /** Objects by their URL. */
  readonly objects = new Map<string, StoredObject>()
  /** Hosts whose packets do not reach the bucket, and hosts whose credentials it refuses. */
  readonly cut = new Set<string>()
  readonly refused = new Set<string>()
  roundTripMs = 50
  /** Percent of the requests that are lost, are held up, arrive twice, or lose their response; each of these. */
  troublePercent = 0
  ignoresConditions = false
  requests = 0
  readonly #timeline: Timeline
  readonly #random: SeededRandom

  constructor(timeline: Timeline, random: SeededRandom) {
    this.#timeline = timeline
    this.#random = random
  }

  /** Returns the store of one process. */
  storeOf(url: string, host: string, clock: ProcessClock): WitnessStore {
    const send = <T>(signal: AbortSignal, serve: () => T): Promise<T> =>
      new Promise((resolve, reject) => {
        const timeline = this.#timeline
        const hasTrouble = (): boolean => this.troublePercent > 0 && this.#random.chance(this.troublePercent)
        const delayMs = (): number => this.roundTripMs / 2 + (hasTrouble() ? this.#random.below(LATE_MS_MAX) : 0)
        const respond = (settle: () => void): void => {
          if (!hasTrouble()) timeline.after(delayMs(), () => this.cut.has(host) || clock.run(settle))
        }
        const arrive = (): void => {
          if (this.refused.has(host)) return respond(() => reject(new Error(`${url}: the token has expired`)))
          const result = serve()
          respond(() => resolve(result))
        }
        this.requests++
        signal.addEventListener('abort', () => reject(new Error(`${url}: no response`)))
        if (this.cut.has(host) || hasTrouble()) return
        timeline.after(delayMs(), arrive)
        if (hasTrouble()) timeline.after(delayMs(), arrive)
      })
    return {
      url,
      read: (name, signal) => send(signal, () => this.objects.get(`${url}/${name}`)),
      swap: (name, tag, bytes, signal) =>
        send(signal, () => {
          if (!this.ignoresConditions && this.objects.get(`${url}/${name}`)?.tag !== tag) return false
          this.objects.set(`${url}/${name}`, { bytes, tag: createHash('md5').update(bytes).digest('hex') })
          return true
        }),
    }
  }
}
