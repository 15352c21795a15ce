// Programs that use the client, each with several tasks, and the comparison of what they saw with the store's history.
import type { SeededRandom } from '#support/base.ts'
import type { EtcdClient, Lease, Lock } from '#src/index.ts'
import type { ClusterMember } from '../../support/cluster.ts'
import { delay, waitFor } from '../../support/wait.ts'
import { Calls } from './calls.ts'
import { Truth } from './truth.ts'
import { Following, type Viewer, Watching } from './viewers.ts'
import { TTL_S, type Work, count, lead, observe, stay, takeLock, write } from './workers.ts'

const PROBLEMS_MAX = 20

export interface ProgramsOptions {
  readonly size: number
  /** Connects a program, which is known by its number. */
  readonly connect: (number: number) => Promise<EtcdClient>
  /** Members from which the store's history is read. */
  readonly members: readonly ClusterMember[]
  readonly random: SeededRandom
  /** Timeout of the clients. */
  readonly timeoutMs: number
  /** Limit for everybody to see the newest change. */
  readonly settleMs: number
  /** The server may end a lease within the TTL that it has just confirmed. Only a later renewal can tell the client. */
  readonly endsLeasesEarly?: boolean
  readonly say: (line: string) => void
}

interface Program {
  readonly name: string
  readonly viewer: Viewer
  /** The lease that keeps its key, with the revision of the key. */
  readonly here: () => readonly [Lease, number] | undefined
  close(): Promise<void>
}

export class Programs {
  readonly problems: string[] = []
  readonly truth: Truth
  readonly calls: Calls
  /** Changes that were compared. */
  changes = 0
  readonly #options: ProgramsOptions
  readonly #shared: Pick<Work, 'calls' | 'holders' | 'updates'>
  readonly #programs: Program[] = []
  #made = 0

  private constructor(options: ProgramsOptions) {
    this.#options = options
    this.calls = new Calls(this.report, options.timeoutMs)
    this.truth = new Truth(options.members, this.report)
    const holders = options.endsLeasesEarly === true ? undefined : new Map<string, Lock>()
    this.#shared = { calls: this.calls, holders, updates: new Set<string>() }
    process.on('unhandledRejection', this.#onRejection)
  }

  static async start(options: ProgramsOptions): Promise<Programs> {
    const programs = new Programs(options)
    try {
      // One by one: a busy machine would not serve all of them in time.
      while (programs.#programs.length < options.size) programs.#programs.push(await programs.#next())
    } catch (error) {
      // Those that run would retry for ever, and keep the failed test's process alive.
      await programs.close()
      throw error
    }
    return programs
  }

  /** Whether there are so many problems that more would add nothing. */
  get isHopeless(): boolean {
    return this.problems.length >= PROBLEMS_MAX
  }

  readonly report = (problem: string): void => {
    if (!this.isHopeless) this.problems.push(problem)
    this.#options.say(`PROBLEM ${problem}`)
  }

  /** Compares everything up to now, and returns its revision. With `isCompacted`, unread history may be gone. */
  async check(isCompacted: boolean): Promise<number> {
    const { truth, calls, report } = this
    const { settleMs, endsLeasesEarly = false } = this.#options
    const mark = await waitFor('history', () => truth.advance(), { timeoutMs: settleMs })
    const behind = (): Program[] => this.#programs.filter(({ viewer }) => viewer.revision < mark)
    await waitFor('everybody', () => behind().length === 0, { timeoutMs: settleMs }).catch(() =>
      report(`not at ${mark}: ${behind().map(({ viewer }) => `${viewer.name} at ${viewer.revision}`)}`),
    )
    for (const { viewer } of this.#programs) viewer.check(truth, mark, isCompacted)
    this.changes += truth.changes.length
    truth.endRound(this.#shared.updates)
    for (const { name, here } of this.#programs) {
      const [lease, revision] = here() ?? []
      if (lease?.signal.aborted !== false || revision! > mark || truth.has(`here/${name}`)) continue
      const isTold =
        endsLeasesEarly &&
        (await waitFor('the loss', () => lease.signal.aborted, { timeoutMs: 2 * TTL_S * 1000 }).catch(() => false))
      if (!isTold) report(`the lease of ${name} is lost, and its client does not know`)
    }
    calls.checkOpen()
    return mark
  }

  /** One program ends, and a new one begins. */
  async replaceOne(): Promise<void> {
    const gone = this.#options.random.below(this.#programs.length)
    await this.#programs[gone]!.close()
    this.#programs[gone] = await this.#next()
  }

  async close(): Promise<void> {
    await Promise.all(this.#programs.splice(0).map((program) => program.close()))
    this.calls.close()
    await delay(0)
    process.off('unhandledRejection', this.#onRejection)
  }

  readonly #onRejection = (reason: unknown): void =>
    this.report(`unhandled: ${(reason as Error | undefined)?.stack ?? String(reason)}`)

  async #next(): Promise<Program> {
    const { connect, settleMs } = this.#options
    const { calls } = this
    const random = this.#options.random.fork()
    const number = this.#made++
    const name = `c${number}`
    const client = await waitFor('connection', () => calls.try('connect', () => connect(number)), {
      timeoutMs: settleMs,
    })
    let isClosed = false
    const isOver = (): boolean => isClosed
    const work: Work = { ...this.#shared, name, client, random, isOver }
    const viewer = number % 2 === 0 ? new Watching(`watch ${name}`, calls) : new Following(`map ${name}`, calls)
    let here: readonly [Lease, number] | undefined
    const loops = [
      viewer.run(client, random.fork(), isOver),
      write(work),
      stay(work, (lease, revision) => (here = [lease, revision])),
      [count, takeLock, lead, takeLock, observe][number % 5]!(work),
    ]
    const close = async (): Promise<void> => {
      isClosed = true
      await calls.try('close', () => client.close({ revokeLeases: random.chance(50) }))
      await Promise.all(loops)
    }
    return { name, viewer, here: () => here, close }
  }
}
