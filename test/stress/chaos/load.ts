// Clients of a chaos run: each sends one call at a time, on a few shared keys, with unique values.
import type { SeededRandom } from '#support/base.ts'
import type { ClusterMember } from '../../support/cluster.ts'
import type { GrpcClient } from '../../support/grpc-client.ts'
import { delay } from '../../support/wait.ts'
import type { Request } from './history.ts'
import type { Recorder } from './recorder.ts'

export const KEYS = Array.from({ length: 10 }, (_, i) => `k${i}`)
export const ALL_KEYS = { key: 'k', end: 'l' }

/** Timeouts of clients: those with short ones keep sending, those with long ones get very late responses. */
const PATIENCE_MS = [400, 400, 1_500, 10_000]
const PAUSE_MAX_MS = 30
const PAUSE_AFTER_FAILURE_MS = 30
/** Maximum age of revisions that reads request. */
const OLD_REVISIONS_BACK = 50

export interface LoadOptions {
  readonly recorder: Recorder
  readonly random: SeededRandom
  readonly members: () => readonly ClusterMember[]
  readonly isReplica: (member: ClusterMember) => boolean
  readonly clients: number
}

/** Runs until it is stopped. */
export class Load {
  readonly #clients: LoadClient[]
  readonly #done: Promise<unknown>

  constructor(options: LoadOptions) {
    this.#clients = Array.from({ length: options.clients }, (_, i) => new LoadClient(`c${i + 1}`, i, options))
    this.#done = Promise.all(this.#clients.map((client) => client.run()))
    this.#done.catch(() => undefined) // reported by stop()
  }

  /**
   * Resolves when the last call has ended.
   * @throws the error of a client.
   */
  async stop(): Promise<void> {
    for (const client of this.#clients) client.stop()
    await this.#done
  }
}

class LoadClient {
  readonly #name: string
  readonly #options: LoadOptions
  readonly #random: SeededRandom
  readonly #timeoutMs: number
  /** Position of its member; undefined for a client that switches to another member after an error. */
  readonly #pin: number | undefined
  #position: number
  #member: ClusterMember | undefined
  #client: GrpcClient | undefined
  #stopping = false
  #sequence = 0
  /** Newest revision that it has seen. */
  #newest = 1
  /** Mod revisions that it has read, for comparisons that are mostly satisfied. */
  readonly #known = new Map<string, number>()

  constructor(name: string, i: number, options: LoadOptions) {
    this.#options = options
    this.#random = options.random.fork()
    this.#timeoutMs = PATIENCE_MS[i % PATIENCE_MS.length]!
    this.#pin = i % 2 === 0 ? i / 2 : undefined
    this.#position = this.#pin ?? this.#random.below(100)
    this.#name = `${name}${this.#pin === undefined ? '' : ' (pinned)'}`
  }

  stop(): void {
    this.#stopping = true
  }

  async run(): Promise<void> {
    try {
      while (!this.#stopping) await this.#step()
    } finally {
      this.#client?.close()
    }
  }

  async #step(): Promise<void> {
    const { recorder } = this.#options
    const { member, client } = this.#connection()
    const operation = await recorder.call(this.#name, member, client, this.#requestFor(member), this.#timeoutMs)
    const { answer } = operation
    if (answer === undefined) {
      if (this.#pin === undefined) this.#position++
      await delay(PAUSE_AFTER_FAILURE_MS)
      return
    }
    // Otherwise all writers would end up at replicas.
    if (this.#options.isReplica(member) && this.#pin === undefined && this.#random.chance(20)) this.#position++
    this.#newest = Math.max(this.#newest, answer.revision)
    const actions = answer.succeeded ? operation.request.then : operation.request.otherwise
    for (const [i, action] of actions.entries()) {
      if (action.type === 'get' && action.revision === 0)
        for (const { key, modRevision } of answer.results[i] ?? []) this.#known.set(key, modRevision)
      else if (action.type === 'put') this.#known.set(action.key, answer.revision)
      else if (action.type === 'delete') this.#known.set(action.key, 0)
    }
    await delay(this.#random.below(PAUSE_MAX_MS))
  }

  #connection(): { member: ClusterMember; client: GrpcClient } {
    const members = this.#options.members()
    const member = members[this.#position % members.length]!
    if (this.#client === undefined || member !== this.#member) {
      this.#client?.close()
      this.#member = member
      this.#client = member.dial()
    }
    return { member, client: this.#client }
  }

  /** Read replicas get only reads. */
  #requestFor(member: ClusterMember): Request {
    for (;;) {
      const request = this.#request()
      if (!this.#options.isReplica(member) || request.then.every(({ type }) => type === 'get')) return request
    }
  }

  #request(): Request {
    const random = this.#random
    const key = random.pick(KEYS)
    const value = (): string => `${this.#name.split(' ')[0]}.${++this.#sequence}`
    const get = { type: 'get', revision: 0 } as const
    return random.weighted<() => Request>([
      [28, () => plain({ type: 'put', key, value: value() })],
      [14, () => plain({ ...get, key })],
      [8, () => plain({ ...get, ...ALL_KEYS })],
      [8, () => ({ ...plain({ ...get, key }), serializable: true })],
      [6, () => ({ ...plain({ ...get, ...ALL_KEYS }), serializable: true })],
      [
        4,
        () => ({ ...plain({ ...get, ...ALL_KEYS, revision: this.#oldRevision() }), serializable: random.chance(50) }),
      ],
      [6, () => plain({ type: 'delete', key })],
      [
        14,
        () => ({
          compare: { key, modRevision: this.#known.get(key) ?? 0 },
          then: [{ type: 'put', key, value: value() }],
          otherwise: [{ ...get, key }],
          serializable: false,
        }),
      ],
      [6, () => this.#pair(key, value())],
      [6, () => this.#move(key, value())],
    ])()
  }

  /** Changes two keys together. */
  #pair(key: string, value: string): Request {
    const other = this.#otherKey(key)
    return {
      then: [
        { type: 'put', key, value },
        { type: 'put', key: other, value },
        { type: 'get', ...ALL_KEYS, revision: 0 },
      ],
      otherwise: [],
      serializable: false,
    }
  }

  #move(key: string, value: string): Request {
    const other = this.#otherKey(key)
    return {
      then: [
        { type: 'delete', key },
        { type: 'put', key: other, value },
      ],
      otherwise: [],
      serializable: false,
    }
  }

  #otherKey(key: string): string {
    return this.#random.pick(KEYS.filter((candidate) => candidate !== key))
  }

  #oldRevision(): number {
    return Math.max(1, this.#newest - this.#random.below(OLD_REVISIONS_BACK))
  }
}

const plain = (action: Request['then'][number]): Request => ({ then: [action], otherwise: [], serializable: false })
