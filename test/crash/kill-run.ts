// Rounds of a server under load that ends at a random point: it is killed, or its disk fails. The next start must have
// all acknowledged writes.
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { SeededRandom } from '#support/base.ts'
import { GrpcClient } from '../support/grpc-client.ts'
import type { HashKVResponse, LeaseLeasesResponse, LeaseTimeToLiveResponse } from '../support/messages.ts'
import type { Server } from '../support/server.ts'
import { delay, waitFor, within } from '../support/wait.ts'
import type { FailingDisk } from './failing-disk.ts'
import type { Authentication, ClientName } from './kill-authentication.ts'
import { HistoryLedger } from './kill-ledger.ts'
import { Compactions, Writer } from './kill-load.ts'
import { currentRevision, Observer, readAll } from './kill-observer.ts'
import type { Caller } from './kill-session.ts'

const WRITERS = 8
/** Number of concurrent writes per writer, on separate keys. */
const LANES_PER_WRITER = 4
const CONNECTIONS = 4
const WRITES_PER_ROUND = 10
/** Interval of rounds whose load lasts longer than the pause between two removals of old log files. */
const LONG_ROUND_EVERY = 60
const LONG_ROUND_MS = 33_000
/** Some errors only stop background work; then the server is killed after this time. */
const FAILING_MS = 1000
/** The same for the first failure, which is one of the log and must end the server. */
const FIRST_FAILING_MS = 30_000

/** Optional complications of the rounds. */
export interface Hardships {
  readonly authentication?: Authentication | undefined
  readonly disk?: FailingDisk
}

export class KillRun {
  readonly ledger = new HistoryLedger()
  readonly compactions = new Compactions()
  killedStarts = 0
  /** Number of ends without a signal. */
  endedAlone = 0
  hashesCompared = 0
  slowestStartMs = 0
  readonly #server: Server
  readonly #random: SeededRandom
  readonly #authentication: Authentication | undefined
  readonly #disk: FailingDisk | undefined
  #lastHash: HashKVResponse | undefined

  constructor(server: Server, random: SeededRandom, { authentication, disk }: Hardships = {}) {
    this.#server = server
    this.#random = random
    this.#authentication = authentication
    this.#disk = disk
  }

  /** @throws at the first error. */
  async round(round: number): Promise<void> {
    const seen = await this.#loadAndKill(round)
    await this.#restart()
    const client = this.#connect('root')
    try {
      await this.#verify(client, seen)
      await this.#authentication?.verify(this.#server.endpoint, client)
    } catch (error) {
      throw new Error(`round ${round}`, { cause: error })
    } finally {
      client.close()
    }
  }

  logFiles(): string[] {
    return readdirSync(join(this.#server.options.dataDir, 'member/wal'))
  }

  #connect(name: ClientName): Caller {
    const { endpoint } = this.#server
    return this.#authentication?.connect(endpoint, name) ?? new GrpcClient(endpoint)
  }

  /** Returns the newest revision that a watcher had seen when the server ended. */
  async #loadAndKill(round: number): Promise<number> {
    const { ledger } = this
    const clients = Array.from({ length: CONNECTIONS }, () => this.#connect('writer'))
    const root = this.#connect('root')
    const observer = new Observer(root, ledger.verified + 1)
    let [over, mayFail] = [false, false]
    const fate = { over: () => over, mayFail: () => mayFail }
    const lanes = Array.from({ length: WRITERS * LANES_PER_WRITER }, (_, lane) =>
      new Writer(
        {
          ledger,
          client: clients[lane % CONNECTIONS]!,
          root,
          random: this.#random.fork(),
          name: `${round}.${lane}`,
          lane,
          fate,
          compactable: () => observer.last,
        },
        this.compactions,
      ).run(),
    )
    const changing = this.#authentication?.load(root, this.#random.fork(), fate)
    const writing = Promise.all([...lanes, changing])
    try {
      await Promise.race([this.#loaded(round), writing])
      mayFail = true
      await this.#failDisk()
    } finally {
      over = mayFail = true
      await this.#server.kill()
      this.#disk?.heal()
    }
    await writing
    await observer.ended
    for (const client of [...clients, root]) client.close()
    this.#observed = observer
    return observer.last
  }

  #observed: Observer | undefined

  /**
   * Resolves when the round's kill is due. Every other round waits for writes too: a slow machine makes few in that
   * time.
   */
  async #loaded(round: number): Promise<void> {
    await delay(this.#loadMs(round))
    if (round % 2 !== 0) return
    const hasWritten = (): boolean =>
      this.ledger.acknowledged > (round + 2) * WRITES_PER_ROUND && this.#authentication?.acknowledged !== 0
    await waitFor('acknowledged writes', hasWritten)
  }

  #loadMs(round: number): number {
    if (round % LONG_ROUND_EVERY === LONG_ROUND_EVERY - 1) return LONG_ROUND_MS
    return this.#random.chance(50) ? this.#random.below(300) : 300 + this.#random.below(1500)
  }

  /** Makes the disk fail, and resolves when the server has ended because of it, or after a while. */
  async #failDisk(): Promise<void> {
    if (this.#disk === undefined) return
    this.#disk.fail(this.#random)
    if (this.endedAlone === 0) await within('the end after a failure of the log', FIRST_FAILING_MS, this.#server.exited)
    else await Promise.race([this.#server.exited, delay(FAILING_MS)])
    if (!this.#server.running) this.endedAlone++
  }

  /** Restarts the server. Some starts are killed too, or ended by their disk. */
  async #restart(): Promise<void> {
    while (this.#random.chance(25)) {
      this.#disk?.fail(this.#random)
      const starting = this.#server.restart().catch(() => undefined)
      await delay(150 + this.#random.below(400))
      await this.#server.kill()
      await starting
      this.#disk?.heal()
      this.killedStarts++
    }
    const startedMs = performance.now()
    await this.#server.restart()
    this.slowestStartMs = Math.max(this.slowestStartMs, Math.round(performance.now() - startedMs))
  }

  async #verify(client: Caller, seen: number): Promise<void> {
    const { ledger, compactions } = this
    const current = await currentRevision(client)
    if (current < Math.max(ledger.newestAnswered, seen))
      throw new Error(`revision went back to ${current} from ${Math.max(ledger.newestAnswered, seen)}`)
    const hash = await client.call<HashKVResponse>('Maintenance/HashKV', { revision: current })
    // -1 when the store was never compacted.
    const compacted = Math.max(0, Number(hash.compact_revision))
    if (compacted < compactions.acknowledged || compacted > compactions.asked)
      throw new Error(`compacted at ${compacted}, acknowledged ${compactions.acknowledged}, asked ${compactions.asked}`)

    // The watcher's events before the crash must equal the current history, and older history must be unchanged.
    const oldestWhole = Math.max(2, compacted + 1)
    const observer = new Observer(client, Math.max(oldestWhole, 1 + this.#random.below(ledger.verified + 1)))
    await observer.until(current)
    const history = new Map([...this.#observed!.history, ...observer.history])
    ledger.verify(history, current)
    ledger.compareAgain(this.#observed!.history)
    ledger.compareAgain(observer.history)
    ledger.forget(compacted)
    await this.#verifyState(client)
    observer.close()
    await observer.ended
  }

  async #verifyState(client: Caller): Promise<void> {
    const { ledger } = this
    const found = await readAll(client, ledger.verified)
    const expected = ledger.model.describe()
    if (found.join('\n') !== expected.join('\n')) {
      const missing = expected.filter((key) => !found.includes(key))
      const extra = found.filter((key) => !expected.includes(key))
      throw new Error(`state differs: missing\n${missing.join('\n')}\nextra\n${extra.join('\n')}`)
    }
    const { leases } = await client.call<LeaseLeasesResponse>('Lease/LeaseLeases')
    ledger.verifyLeases(new Set(leases.map(({ ID }) => ID)))
    await this.#verifyLeaseKeys(client)
    await this.#verifyHash(client)
  }

  async #verifyLeaseKeys(client: Caller): Promise<void> {
    const lasting = [...this.ledger.leases].filter(([, { expires }]) => !expires).map(([id]) => id)
    if (lasting.length === 0) return
    for (let i = 0; i < 3; i++) {
      const id = this.#random.pick(lasting)
      const { keys } = await client.call<LeaseTimeToLiveResponse>('Lease/LeaseTimeToLive', { ID: id, keys: true })
      const found = keys.map((key) => key.toString('latin1')).sort()
      const expected = this.ledger.model.keysOfLease(id)
      if (found.join() !== expected.join())
        throw new Error(`lease ${id} has ${found.join()}, expected ${expected.join()}`)
    }
  }

  /** A hash taken after an earlier crash must be the same now, unless a compaction came between. */
  async #verifyHash(client: Caller): Promise<void> {
    const hashAt = (revision: string): Promise<HashKVResponse> => client.call('Maintenance/HashKV', { revision })
    const before = this.#lastHash
    if (before !== undefined && this.compactions.asked <= Number(before.hash_revision)) {
      const again = await hashAt(before.hash_revision)
      if (again.compact_revision === before.compact_revision) {
        this.hashesCompared++
        if (again.hash !== before.hash) throw new Error(`hash at ${before.hash_revision} changed`)
      }
    }
    this.#lastHash = await hashAt(String(this.ledger.verified))
  }
}
