// The load of a soak run. Clients pause between their steps, so that a run can share its machine.
import type { SeededRandom } from '#support/base.ts'
import type { LeaseLeasesResponse, PutResponse } from '../../support/messages.ts'
import { delay, waitFor } from '../../support/wait.ts'
import type { Workbench } from '../../support/workbench.ts'
import { Load } from '../chaos/load.ts'
import { Recorder } from '../chaos/recorder.ts'
import { type Counts, Resident, Session, visit } from './clients.ts'
import { type Route, base64, ignoring } from './connection.ts'
import { type Deployment, asRoot } from './deployment.ts'

/** Mean pause after a step. */
const PAUSES_MS = {
  resident: 1_000,
  visitor: 5_000,
  // A new leader restarts all leases, so faster transfers would let none expire.
  operator: 20_000,
} as const

export class Traffic {
  readonly counts: Counts & { transfers: number } = { visits: 0, calls: 0, repeated: 0, transfers: 0 }
  readonly #deployment: Deployment
  readonly #random: SeededRandom
  readonly #residents = new Map<Route, Resident>()
  /** Revision of the operator's last step, to which the next one compacts. */
  #revision = '1'
  #isClosed = false

  constructor(deployment: Deployment, random: SeededRandom) {
    this.#deployment = deployment
    this.#random = random
  }

  async open(workbench: Workbench): Promise<void> {
    for (const route of this.#deployment.routes)
      this.#residents.set(route, await Resident.start(workbench.own(this.#session(route))))
  }

  /** Runs until `endMs` of `performance.now`, and until everybody has taken `stepsMin` steps. */
  async round(endMs: number, stepsMin: number): Promise<void> {
    const repeat = async (kind: keyof typeof PAUSES_MS, where: string, step: () => Promise<void>): Promise<void> => {
      for (let i = 0; !this.#isClosed && (i < stepsMin || performance.now() < endMs); i++) {
        await step().catch((cause: Error) => {
          throw new Error(`the ${kind} of ${where} failed: ${cause.message}`, { cause })
        })
        await delay(Math.max(0, Math.min(this.#random.below(2 * PAUSES_MS[kind]), endMs - performance.now())))
      }
    }
    // Transactions and reads of old revisions. Their history lasts for one round only.
    const recorder = new Recorder()
    const member = this.#random.pick(this.#deployment.cluster.members)
    const load = new Load({
      recorder,
      random: this.#random,
      members: () => [member],
      isReplica: () => false,
      clients: 1,
    })
    await Promise.all([
      repeat('operator', 'the cluster', () => this.#operate()),
      ...[...this.#residents].flatMap(([route, resident]) => {
        const where = `${route.name} over ${route.protocol}`
        return [repeat('resident', where, () => resident.step()), repeat('visitor', where, () => this.#visit(route))]
      }),
    ]).finally(() => load.stop())
    this.counts.calls += recorder.operations.filter(({ answer }) => answer !== undefined).length
  }

  /** Waits until the visitors' leases have expired, and drops the history. The store is then alike at every pause. */
  async rest(): Promise<void> {
    await waitFor("end of the visitors' leases", async () => {
      const { leases } = await asRoot<LeaseLeasesResponse>(this.#deployment.cluster, 'Lease/LeaseLeases')
      return leases.length === this.#residents.size
    })
    await this.#mark()
    await this.#compact()
  }

  /** @throws unless every resident has outlasted the pause. */
  async checkResidents(): Promise<void> {
    for (const resident of this.#residents.values()) await resident.step()
  }

  close(): void {
    this.#isClosed = true
  }

  #session(route: Route): Session {
    return new Session(route, this.#random.fork(), this.counts)
  }

  async #visit(route: Route): Promise<void> {
    const session = this.#session(route)
    await visit(session).finally(() => session.close())
    this.counts.visits++
  }

  async #operate(): Promise<void> {
    const { cluster } = this.#deployment
    const leader = await cluster.leader()
    await cluster.lead(this.#random.pick(cluster.members.filter((member) => member !== leader)))
    this.counts.transfers++
    await this.#compact()
    await this.#mark()
  }

  async #mark(): Promise<void> {
    const { header } = await asRoot<PutResponse>(this.#deployment.cluster, 'KV/Put', { key: base64('mark') })
    this.#revision = header.revision
  }

  async #compact(): Promise<void> {
    const request = { revision: this.#revision, physical: true }
    await asRoot(this.#deployment.cluster, 'KV/Compact', request).catch(ignoring(/has been compacted/))
  }
}
