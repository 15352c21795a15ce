// The operator of the simulated cluster: writes the data that programs follow, and causes all faults but those of
// single messages. Each run draws its own subset of the faults, so that the frequent ones do not hide the others.

import type { BackendRow } from '#src/env/index.ts'
import type { EtcdClient } from '#src/index.ts'
import type { Cluster } from './cluster.ts'
import { JOBS, STOCK } from './committers.ts'
import type { Holders } from './holders.ts'
import { type Scene, repeat } from './scene.ts'
import { CONFIG } from './viewers.ts'

export const USER = { name: 'app', password: 'secret' }
const FIRST_TOKEN = 'first'
/** The last two are no UTF-8, and have the same text. */
const CONFIG_KEYS = ['a', 'b', 'c', '\xfe', '\xff'].map((name) => Buffer.from(CONFIG + name, 'latin1'))
/** More revisions than a run writes. A restore that keeps the cluster id shows only while its revision is lower. */
const LOST_REVISIONS = 300

const ignore = (): void => undefined

export class Operator {
  readonly #scene: Scene
  readonly #cluster: Cluster
  readonly #client: EtcdClient
  readonly #holders: Holders
  readonly #restore: 'none' | 'other id' | 'same id'
  #snapshot: readonly BackendRow[] = []
  /** Revision of the restored snapshot. */
  #restoredRevision = 0
  #hasUsers = false

  constructor(scene: Scene, cluster: Cluster, client: EtcdClient, holders: Holders) {
    this.#scene = scene
    this.#cluster = cluster
    this.#client = client
    this.#holders = holders
    this.#restore = scene.random.weighted([
      [15, 'none'],
      [4, 'other id'],
      [1, 'same id'],
    ])
  }

  async setUp(): Promise<void> {
    const { programs, random, truth } = this.#scene
    const client = this.#client
    await this.#cluster.start(FIRST_TOKEN)
    truth.listeners.push(({ type, key }) => {
      if (type === 'put' && key.startsWith(JOBS)) client.delete(key).catch(ignore)
    })
    const stockSize = programs.includes('commits') ? random.pick([4, 4, 4, 135]) : 0
    const stock = Array.from({ length: stockSize }, (_, i) => ({ put: `${STOCK}${i}`, value: '' }))
    while (stock.length > 0) await client.txn({ then: stock.splice(0, 100) })
    this.#hasUsers = random.chance(40)
    if (this.#hasUsers) await this.#addUsers()
    if (this.#hasUsers && random.chance(50)) await client.auth.enable()
    if (this.#restore !== 'same id') return
    this.#snapshot = await this.#cluster.snapshot()
    await Promise.all(Array.from({ length: LOST_REVISIONS }, () => client.put('lost', '')))
  }

  /** Resolves when the faults have ended and all members are well. */
  async run(durationMs: number): Promise<void> {
    const scene = this.#scene
    const faults = Object.entries(this.#faults()).filter(() => scene.random.chance(60))
    const disturb = async (): Promise<void> => {
      if (faults.length === 0 || this.#cluster.nodes.length === 0) return
      const [name, fault] = scene.random.pick(faults)
      scene.truth.count(name)
      await fault()
    }
    const writePauseMs = ['locks', 'leads'].includes(scene.programs.join()) ? 2500 : 500
    const write = async (): Promise<void> => void this.#write().catch(ignore)
    await Promise.all([repeat(scene, 800, disturb), repeat(scene, writePauseMs, write), this.#maybeRestore(durationMs)])
  }

  /**
   * Deletes the keys of locks that a restore has brought back, as the manual says. Their programs have forgotten them.
   */
  async removeRestoredLocks(): Promise<void> {
    for (const pair of this.#scene.truth.below('queue/')) {
      if (pair.createRevision > this.#restoredRevision) continue
      this.#holders.doom(pair)
      const { key, createRevision } = pair
      await this.#client.txn({ if: [{ key, createRevision }], then: [{ delete: key }] })
    }
  }

  #write(): Promise<unknown> {
    const { programs, random } = this.#scene
    const key = random.pick(programs) !== 'commits' ? random.pick(CONFIG_KEYS) : `${STOCK}${random.below(6)}`
    return random.chance(30) ? this.#client.delete(key) : this.#client.put(key, String(random.below(1000)))
  }

  #faults(): Record<string, () => Promise<void> | void> {
    const { random, timeline, truth } = this.#scene
    const [cluster, client] = [this.#cluster, this.#client]
    const lasting = (begin: () => void) => async (): Promise<void> => {
      begin()
      await timeline.sleep(random.below(random.pick([1000, 4000])))
      cluster.heal()
    }
    return {
      'a member hangs': lasting(() => cluster.hang(random.pick(cluster.nodes))),
      'a member is isolated': lasting(() => cluster.isolate(random.pick(cluster.nodes))),
      'all members hang': lasting(() => cluster.nodes.forEach((node) => cluster.hang(node))),
      'history is compacted': () => void client.compact(truth.revision).catch(ignore),
      'history is compacted during an outage': async () => {
        cluster.cutOff()
        for (let i = 0; i < 2; i++) {
          this.#write().catch(ignore)
          await timeline.sleep(50 + random.below(300))
        }
        client.compact(truth.revision).catch(ignore)
        await timeline.sleep(50)
        cluster.heal()
      },
      'the key of a lock is deleted': () => {
        const queued = truth.below('queue/')
        if (queued.length === 0) return
        const pair = random.chance(50) ? queued[0]! : random.pick(queued)
        this.#holders.doom(pair)
        const { key, createRevision } = pair
        client.txn({ if: [{ key, createRevision }], then: [{ delete: key }] }).catch(ignore)
      },
      ...(this.#hasUsers && {
        'tokens expire': () => cluster.expireTokens(),
        'a role is added': () => void client.auth.addRole(`role ${random.uint32()}`).catch(ignore),
        'authentication is enabled': () => void client.auth.enable().catch(ignore),
      }),
    }
  }

  async #maybeRestore(durationMs: number): Promise<void> {
    const { random, timeline, truth } = this.#scene
    if (this.#restore === 'none') return
    await timeline.sleep(random.below(durationMs / 2))
    if (this.#restore === 'other id') this.#snapshot = await this.#cluster.snapshot()
    await timeline.sleep(random.below(durationMs / 2))
    this.#cluster.stop()
    truth.count(`restores with the ${this.#restore}`)
    const started = this.#cluster.start(this.#restore === 'same id' ? FIRST_TOKEN : 'second', this.#snapshot)
    await timeline.until(() => truth.epoch > 1, Infinity)
    this.#restoredRevision = truth.revision
    await started
  }

  async #addUsers(): Promise<void> {
    const { auth } = this.#client
    await Promise.all([auth.addRole('root'), auth.addUser('root', 'secret')])
    await Promise.all([auth.addRole('writer'), auth.addUser(USER.name, USER.password)])
    await Promise.all([auth.grantRole('root', 'root'), auth.grantRole(USER.name, 'writer')])
    await auth.allowAll('writer', 'readwrite', '')
  }
}
