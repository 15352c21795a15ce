// Child process of noisy-neighbour.mjs: one client that renews a lease, and one that makes small puts, both at a steady
// rate. It answers the messages `{ open: port }`, 'begin' and 'end', the last one with the figures since 'begin'.
import { setTimeout as delay } from 'node:timers/promises'
import { sized } from './brief.mjs'
import { RawClient } from './raw-client.mjs'
import { GRANT, KEEP_ALIVE, keepAliveRequest, leaseGrantRequest } from './requests.mjs'
import { SteadyWriter } from './steady-writer.mjs'

const LEASE = 7
const LEASE_TTL_SECONDS = 3600
const RENEWAL_MS = sized(10, 100)
const PUTS_PER_SECOND = sized(200, 10)
/** Calls that are still unanswered this long after the end count as failed. */
const LAST_RESPONSES_MS = 15_000

/** Renews without waiting for earlier responses, so that no silence of the server is missed. */
class Renewer {
  #client
  #timer = setInterval(() => void this.#renew(), RENEWAL_MS)
  #lastMs = performance.now()
  #waiting = new Set()
  #figures = { maxMs: 0, failed: 0 }
  /** Longest delay of this process' own timer: an error of this size may be in any figure. */
  lateMs = 0

  constructor(client) {
    this.#client = client
  }

  get waiting() {
    return this.#waiting.size
  }

  stop() {
    clearInterval(this.#timer)
  }

  /** Returns the longest wait since the last call, of failed and unanswered renewals too. */
  take() {
    for (const { sentMs } of this.#waiting) this.#waited(sentMs)
    const figures = this.#figures
    this.#figures = { maxMs: 0, failed: 0 }
    return figures
  }

  async #renew() {
    const renewal = { sentMs: performance.now() }
    this.lateMs = Math.max(this.lateMs, renewal.sentMs - this.#lastMs - RENEWAL_MS)
    this.#lastMs = renewal.sentMs
    this.#waiting.add(renewal)
    await this.#client.call(KEEP_ALIVE, keepAliveRequest(LEASE)).catch(() => this.#figures.failed++)
    this.#waiting.delete(renewal)
    this.#waited(renewal.sentMs)
  }

  #waited(sentMs) {
    this.#figures.maxMs = Math.max(this.#figures.maxMs, performance.now() - sentMs)
  }
}

let renewer
let writer

process.on('disconnect', () => process.exit())
process.on('message', async (message) => {
  if (message === 'end') return process.send(await end())
  if (message === 'begin') begin()
  else await open(message.open)
  process.send('done')
})

async function open(port) {
  const client = await RawClient.open(port)
  await client.call(GRANT, leaseGrantRequest(LEASE, LEASE_TTL_SECONDS))
  renewer = new Renewer(client)
  writer = new SteadyWriter([await RawClient.open(port)], PUTS_PER_SECOND)
}

function begin() {
  renewer.take()
  renewer.lateMs = 0
  writer.take()
}

async function end() {
  renewer.stop()
  writer.stop()
  const endMs = performance.now() + LAST_RESPONSES_MS
  while (renewer.waiting + writer.waiting > 0 && performance.now() < endMs) await delay(RENEWAL_MS)
  const [renewals, puts] = [renewer.take(), writer.take()]
  renewals.failed += renewer.waiting
  puts.failed += writer.waiting + puts.leftOut
  return { renewals, puts, lateMs: renewer.lateMs }
}
