// Programs that take locks and lead elections, and the check of mutual exclusion.
//
// A program holds a lock from the moment it gets it until its signal aborts. Its key must be the oldest of the queue
// for all that time. Only an operator or a restore may take the key away first, and then the signal must follow.

import type { EtcdClient, Lease, Lock } from '#src/index.ts'
import { Planned, type Scene, checkError, repeat } from './scene.ts'
import type { Written } from './truth.ts'

export const QUEUES = ['queue/a', 'queue/b']
const EXPECTED = /already has or awaits|is gone|lease not found|not leader|restored/

interface Holder {
  readonly name: string
  readonly lock: Lock
  /** Epoch in which the program asked for the lock. */
  readonly epoch: number
}

export class Holders {
  readonly #scene: Scene
  readonly #holders = new Set<Holder>()
  /** Keys that the operator deletes, as `key@createRevision`. */
  readonly #doomed = new Set<string>()

  constructor(scene: Scene) {
    this.#scene = scene
    scene.truth.listeners.push((change) => this.#onChange(change))
  }

  /** Announces that the operator deletes a key. */
  doom({ key, createRevision }: Written): void {
    this.#doomed.add(`${key}@${createRevision}`)
  }

  /** Runs two programs on `client`, which share a lease. */
  async run(client: EtcdClient): Promise<void> {
    const scene = this.#scene
    let session: Lease | undefined
    const step = async (): Promise<void> => {
      try {
        if (session?.signal.aborted !== false) session = await client.lease(scene.random.pick([5, 30, 30]))
        const name = scene.random.pick(QUEUES)
        // Taking the same lock again at once meets the late requests of the previous turn.
        do await this.#takeAndRelease(client, name, session)
        while (scene.random.chance(50) && !scene.over.aborted)
      } catch (error) {
        scene.truth.count('locks that failed')
        checkError(scene, 'a lock', error, EXPECTED)
      }
    }
    await Promise.all([repeat(scene, 600, step), repeat(scene, 600, step)])
  }

  /** Takes a free lock twice on one lease. `whileHeld` runs in each turn, just before its release. */
  async retake(client: EtcdClient, whileHeld: (turn: number) => unknown): Promise<void> {
    const [name, lease] = [QUEUES[0]!, await client.lease(600)]
    for (const turn of [1, 2]) {
      const holder = { name, lock: await client.lock(name, { lease }), epoch: this.#scene.truth.epoch }
      this.#onHeld(holder)
      await whileHeld(turn)
      await holder.lock.release().catch((error: unknown) => checkError(this.#scene, 'a release', error))
      this.#holders.delete(holder)
    }
  }

  async #takeAndRelease(client: EtcdClient, name: string, session: Lease): Promise<void> {
    const { random, timeline, truth } = this.#scene
    const { epoch } = truth
    const lock = await this.#take(client, name, session)
    if (lock === undefined) return
    const holder = { name, lock, epoch }
    this.#onHeld(holder)
    await timeline.sleep(random.below(random.pick([20, 400, 2000])))
    if (!this.#hasKey(holder) && !lock.signal.aborted) {
      truth.count('holders without a key')
      await timeline.until(() => lock.signal.aborted || this.#scene.over.aborted, Infinity)
      if (!(await timeline.until(() => lock.signal.aborted || this.#hasKey(holder), 45_000))) {
        truth.violate(`the signal of a holder does not abort although its key is deleted: ${lock.key}`)
      }
    }
    const release = (): Promise<void> =>
      lock.release().catch((error: unknown) => checkError(this.#scene, 'a release', error, /client is closed/))
    const released = release()
    if (!lock.signal.aborted) truth.violate('the signal does not abort with the release')
    this.#holders.delete(holder)
    if (random.chance(40)) timeline.after(random.below(1500), () => void release())
    await released
  }

  async #take(client: EtcdClient, name: string, session: Lease): Promise<Lock | undefined> {
    const { random, timeline, truth } = this.#scene
    const lease = random.chance(70) ? { lease: session } : { ttl: random.pick([2, 5]) }
    const timeoutMs = random.pick([5, 200, 1000, 4000])
    const kind = random.pick(['lock', 'lock', 'try', 'elect'])
    if (kind === 'lock') return client.lock(name, { ...lease, timeoutMs })
    if (kind === 'try') return client.tryLock(name, { ...lease, timeoutMs })
    const giveUp = new AbortController()
    timeline.after(timeoutMs, () => giveUp.abort(new Planned()))
    const value = `candidate ${random.uint32()}`
    const leadership = await client.elect(name, value, { ...lease, signal: giveUp.signal })
    const stored = truth.pairs.get(leadership.key)
    if (stored?.createRevision === leadership.revision && stored.value !== value && truth.epoch === 1) {
      truth.violate('a leader has the value of an earlier campaign')
    }
    return { ...leadership, release: () => leadership.resign() }
  }

  #onHeld(holder: Holder): void {
    const { truth } = this.#scene
    const { name, lock } = holder
    truth.count('locks held')
    if (!this.#isBound(holder)) return
    for (const other of this.#holders) {
      if (other.name === name && this.#isBound(other)) truth.violate(`two holders: ${other.lock.key}, ${lock.key}`)
    }
    if (!this.#hasKey(holder)) truth.violate(`a lock is granted without its key: ${lock.key}`)
    if (truth.below(`${name}/`).some(({ createRevision }) => createRevision < lock.revision)) {
      truth.violate(`a lock is granted out of turn: ${lock.key}`)
    }
    this.#holders.add(holder)
  }

  #onChange({ type, key }: Written): void {
    if (type !== 'delete') return
    for (const holder of this.#holders) {
      if (holder.lock.key !== key || !this.#isBound(holder)) continue
      this.#scene.truth.violate(`a holder loses its key before its signal aborts: ${key}`)
    }
  }

  /** Whether the program believes that it holds the lock, and the lock was not taken by force. */
  #isBound({ lock, epoch }: Holder): boolean {
    return (
      !lock.signal.aborted && epoch === this.#scene.truth.epoch && !this.#doomed.has(`${lock.key}@${lock.revision}`)
    )
  }

  #hasKey({ lock }: Holder): boolean {
    return this.#scene.truth.pairs.get(lock.key)?.createRevision === lock.revision
  }
}
