// Sends each member a put, a linearizable read and a lease renewal every 25 ms, none of them twice, and reports for each
// kind of request, from a fault on:
//
//   longest pause   the longest time without a success, at the worst member
//   failed          requests with an error, or without a response in 3 s, at all members
//   normal after    the time from which no request was late: failed, or 100 ms slower than the p99 before the fault.
//                   A member that does not recover counts with the whole watch.
import { setTimeout as delay } from 'node:timers/promises'
import { RawClient } from './raw-client.mjs'
import {
  GRANT,
  KEEP_ALIVE,
  PUT,
  RANGE,
  keepAliveRequest,
  leaseGrantRequest,
  putRequest,
  singleRangeRequest,
} from './requests.mjs'

const PERIOD_MS = 25
const TIMEOUT_MS = 3000
const LATE_MS = 100
/** Time without a late request after which the outage is over. */
const CALM_MS = 1000
const LEASE = 1
/** Fits into one byte, the last of a renewal's response. */
const TTL_SECONDS = 120
const KEY = Buffer.from('outage')

const REQUESTS = {
  puts: { method: PUT, message: putRequest(KEY, KEY) },
  reads: { method: RANGE, message: singleRangeRequest(KEY, false) },
  renewals: {
    method: KEEP_ALIVE,
    message: keepAliveRequest(LEASE),
    // The renewal of an unknown lease has a response too, without a TTL.
    isSuccess: (response) => response.at(-1) === TTL_SECONDS,
  },
}

export class OutageProbe {
  #clients = []
  /** One for each member and kind of request. */
  #series = []
  #timer

  /** Resolves when every member has served each kind of request once. */
  async open(targets) {
    for (const target of targets) this.#clients.push(await RawClient.open(target, { readsResponses: true }))
    await this.#clients[0].call(GRANT, leaseGrantRequest(LEASE, TTL_SECONDS))
    this.#series = this.#clients.flatMap((client) => Object.keys(REQUESTS).map((kind) => new Series(client, kind)))
    for (const series of this.#series) await series.send()
    this.#timer = setInterval(() => this.#series.forEach((series) => series.send()), PERIOD_MS)
  }

  /** Called at the fault. Returns the figures of the next `limitMs`; `endsWhenCalm` stops once the outage is over. */
  async watch(limitMs, endsWhenCalm) {
    const startMs = performance.now()
    for (const series of this.#series) series.begin(startMs)
    const isCalm = () => this.#series.every((series) => series.calmSinceMs(performance.now()) !== undefined)
    while (performance.now() < startMs + limitMs && !(endsWhenCalm && isCalm())) await delay(100)
    clearInterval(this.#timer)
    const endMs = performance.now()
    await Promise.all(this.#series.map((series) => series.settled()))
    const rows = Object.keys(REQUESTS).flatMap((kind) => {
      const all = this.#series.filter((series) => series.kind === kind)
      return [
        [`${kind}: longest pause, ms`, Math.round(Math.max(...all.map((series) => series.longestPauseMs(endMs))))],
        [`${kind}: failed`, all.reduce((sum, series) => sum + series.failed, 0)],
        [
          `${kind}: normal after, ms`,
          Math.round(Math.max(...all.map((series) => series.calmSinceMs(endMs) ?? endMs)) - startMs),
        ],
      ]
    })
    return Object.fromEntries(rows)
  }

  close() {
    clearInterval(this.#timer)
    for (const client of this.#clients) client.close()
  }
}

class Series {
  kind
  #client
  /** { sentMs, doneMs, isSuccess, settled }, in the order of sending. */
  #calls = []
  #startMs = 0
  /** Latency above which a request is late. */
  #lateMs = 0

  constructor(client, kind) {
    this.#client = client
    this.kind = kind
  }

  get failed() {
    return this.#calls.filter(({ isSuccess }) => !isSuccess).length
  }

  send() {
    const { method, message, isSuccess = () => true } = REQUESTS[this.kind]
    const call = { sentMs: performance.now(), doneMs: undefined, isSuccess: false }
    const response = this.#client.call(method, message).then(isSuccess, () => false)
    call.settled = Promise.race([response, delay(TIMEOUT_MS, false)]).then((isSuccess) =>
      Object.assign(call, { isSuccess, doneMs: performance.now() }),
    )
    this.#calls.push(call)
    return call.settled
  }

  /** Takes the normal latency from the later half of the successes, and keeps only those still under way. */
  begin(startMs) {
    const before = this.#calls.filter(({ isSuccess }) => isSuccess)
    if (before.length === 0) throw new Error(`no ${this.kind} succeeded before the fault`)
    const latencies = before
      .slice(before.length >> 1)
      .map(({ sentMs, doneMs }) => doneMs - sentMs)
      .sort((a, b) => a - b)
    this.#lateMs = latencies[Math.floor(0.99 * latencies.length)] + LATE_MS
    this.#startMs = startMs
    this.#calls = this.#calls.filter(({ doneMs }) => doneMs === undefined)
  }

  settled() {
    return Promise.all(this.#calls.map(({ settled }) => settled))
  }

  longestPauseMs(endMs) {
    const successes = this.#calls.filter(({ isSuccess }) => isSuccess).map(({ doneMs }) => Math.min(doneMs, endMs))
    const times = [this.#startMs, ...successes.sort((a, b) => a - b), endMs]
    return Math.max(...times.slice(1).map((ms, i) => ms - times[i]))
  }

  /** Returns the time from which no request was late; undefined if that is too short a time before `endMs`. */
  calmSinceMs(endMs) {
    const isLate = ({ sentMs, doneMs, isSuccess }) =>
      doneMs === undefined ? endMs - sentMs > this.#lateMs : !isSuccess || doneMs - sentMs > this.#lateMs
    const sinceMs = Math.max(this.#startMs, (this.#calls.findLast(isLate)?.sentMs ?? -Infinity) + PERIOD_MS)
    return endMs - sinceMs >= CALM_MS + this.#lateMs ? sinceMs : undefined
  }
}
