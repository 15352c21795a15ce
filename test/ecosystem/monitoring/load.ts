// Clients on every member, so that every metric on a dashboard changes.
import type { ClusterMember } from '../../support/cluster.ts'
import type { LeaseGrantResponse } from '../../support/messages.ts'
import { delay } from '../../support/wait.ts'

const VALUE = Buffer.alloc(1024, 'v')
const PAUSE_MS = 5

/** Makes puts, gets and refused calls, and keeps a watch and a lease on each of `members`, until `stop` is called. */
export class Load {
  #running = true
  readonly #work: Promise<unknown>

  constructor(members: readonly ClusterMember[]) {
    this.#work = Promise.all(members.map((member) => this.#use(member)))
  }

  /** @throws unexpected errors of a client. */
  async stop(): Promise<void> {
    this.#running = false
    await this.#work
  }

  async #use({ name, client }: ClusterMember): Promise<void> {
    const watch = client.stream('Watch/Watch')
    watch.send({ create_request: { key: Buffer.from(name) } })
    const { ID } = await client.call<LeaseGrantResponse>('Lease/LeaseGrant', { TTL: 600 })
    const keepAlive = client.stream('Lease/LeaseKeepAlive')
    keepAlive.send({ ID })
    for (let i = 0; this.#running; i++) {
      // A change of the leader may cost a call.
      await client.attempt('KV/Put', { key: Buffer.from(`${name}/${i}`), value: VALUE })
      await client.attempt('KV/Range', { key: Buffer.from(`${name}/${i}`) })
      // FAILED_PRECONDITION: authentication is off.
      await client.attempt('Auth/Authenticate', { name: 'nobody', password: 'none' })
      await delay(PAUSE_MS)
    }
    // Both streams stay open: dashboards count them.
  }
}
