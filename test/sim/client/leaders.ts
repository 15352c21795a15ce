// Programs that run `lead`, each in a process of its own that may block or be cut off, and the promises of `lead`:
//
//   - Two works never run with unaborted signals.
//   - Work that ends within a fifth of the TTL after its abort, and does not block, never runs beside another.
//   - A write that is fenced by the leadership passes while its key exists, through any namespace.
//   - Each repetition is reported, `lead` never rejects, and some program leads once the faults have ended.
//
// A restore takes a key away unnoticed, so work that was campaigned for before one is exempt from the first three.

import { EtcdError, type Link } from '#src/client/index.ts'
import type { ClientEvent, EtcdClient, Leadership } from '#src/index.ts'
import { ProcessClock } from './clock.ts'
import { type Scene, checkError } from './scene.ts'

const PREFIX = 'leads/jobs/'
const NAME = 'billing'
const TTL_MS = 5_000
const PROGRAMS = 3

export type Connect = (
  clock: ProcessClock,
  wrap: (link: Link) => Link,
  onEvent: (event: ClientEvent) => void,
) => EtcdClient

interface Host {
  readonly clock: ProcessClock
  readonly isCutOff: () => boolean
  readonly cutOff: (ms: number) => void
}

interface Run {
  readonly leadership: Leadership
  readonly epoch: number
  hasBlocked: boolean
}

/** Holds responses back while the process hangs, and fails all calls while it is cut off. */
const deliveredBy =
  ({ clock, isCutOff }: Host) =>
  (link: Link): Link => {
    const turn = async (): Promise<void> => {
      await new Promise<void>((resolve) => clock.run(resolve))
      if (isCutOff()) throw new EtcdError('UNAVAILABLE', 'cut off')
    }
    return {
      endpoint: link.endpoint,
      close: () => link.close(),
      unary: (...call) =>
        turn()
          .then(() => link.unary(...call))
          .finally(turn),
      async *stream(...call) {
        await turn()
        try {
          for await (const response of link.stream(...call)) yield await turn().then(() => response)
        } catch (error) {
          await turn()
          throw error
        }
      },
    }
  }

export class Leaders {
  readonly #scene: Scene
  readonly #runs = new Set<Run>()
  readonly #stop = new AbortController()
  readonly #programs: Promise<void>[] = []

  constructor(scene: Scene) {
    this.#scene = scene
  }

  start(connect: Connect): void {
    for (let i = 0; i < PROGRAMS; i++) this.#programs.push(this.#program(connect))
  }

  /** Waits for a leader, and ends the programs. */
  async end(limitMs: number): Promise<void> {
    const { timeline, truth } = this.#scene
    const isLed = (): boolean => [...this.#runs].some((run) => this.#hasKey(run) && !run.leadership.signal.aborted)
    if (this.#programs.length > 0 && !(await timeline.until(isLed, limitMs))) truth.violate('nobody leads')
    this.#stop.abort()
    await Promise.all(this.#programs)
  }

  async #program(connect: Connect): Promise<void> {
    const { random, timeline, truth } = this.#scene
    const clock = new ProcessClock(timeline)
    let cutUntilMs = 0
    const host: Host = {
      clock,
      isCutOff: () => timeline.nowMs < cutUntilMs,
      cutOff: (ms) => void (cutUntilMs = timeline.nowMs + ms),
    }
    let isReported = true
    const client = connect(clock, deliveredBy(host), ({ type }) => {
      if (type === 'repeated') isReported = true
    })
    const own = random.chance(50) ? client.namespace(PREFIX) : client.namespace('leads/').namespace('jobs/')
    const writers = [client, own, client.namespace('tenant/')]
    let { epoch } = truth
    const work = async (leadership: Leadership): Promise<void> => {
      if (!isReported) truth.violate('work is repeated in silence')
      isReported = false
      const run = { leadership, epoch, hasBlocked: false }
      this.#begin(run)
      try {
        await this.#work(run, host, writers)
      } finally {
        this.#runs.delete(run)
        ;({ epoch } = truth)
      }
    }
    const { signal } = this.#stop
    for (; !signal.aborted; isReported = true) {
      await own
        .lead(NAME, work, { ttl: TTL_MS / 1000, signal })
        // A first campaign fails if authentication is enabled during its login.
        .catch((error: unknown) =>
          /user name is empty/.test(String(error)) ? undefined : truth.violate(`lead rejects: ${String(error)}`),
        )
      await timeline.sleep(1 + random.below(200))
    }
    await client.close()
  }

  async #work(run: Run, host: Host, writers: readonly EtcdClient[]): Promise<void> {
    const { over, random, timeline, truth } = this.#scene
    const { leadership } = run
    while (!leadership.signal.aborted) {
      const step = over.aborted ? 'wait' : random.pick(['wait', 'wait', 'write', 'write', 'block', 'cut', 'return'])
      if (step === 'return') return
      if (step === 'write') await this.#write(run, random.pick(writers))
      else if (step === 'wait') await Promise.race([timeline.sleep(300), leadership.ended()])
      else if (step === 'block') await this.#block(run, host.clock)
      else {
        const cutMs = random.below(2 * TTL_MS)
        host.cutOff(cutMs)
        await Promise.race([timeline.sleep(cutMs), leadership.ended()])
      }
    }
    truth.count('works that were aborted')
    await timeline.sleep(random.below(TTL_MS / 5))
  }

  /** No timer and no response reaches the client meanwhile, so only a look at the clock can abort the signal. */
  async #block(run: Run, clock: ProcessClock): Promise<void> {
    const { random, timeline, truth } = this.#scene
    run.hasBlocked = true
    clock.hang()
    await timeline.sleep(random.below(2 * TTL_MS))
    if ([...this.#runs].some((other) => other !== run)) truth.count('works that blocked until a successor began')
    this.#checkSignals()
    clock.resume()
  }

  async #write(run: Run, writer: EtcdClient): Promise<void> {
    const { leadership } = run
    try {
      await writer.put('fenced', '', { if: leadership, signal: leadership.signal })
      this.#scene.truth.count('fenced writes')
    } catch (error) {
      if (leadership.signal.aborted) return
      checkError(
        this.#scene,
        'a fenced write',
        error,
        this.#hasKey(run) && this.#isBound(run) ? undefined : /condition/,
      )
      if (!/user name is empty/.test(String(error))) throw error
    }
  }

  #begin(run: Run): void {
    const { truth } = this.#scene
    const isBeside = [...this.#runs].some((other) => this.#isBound(other) && !other.hasBlocked)
    if (isBeside && this.#isBound(run)) truth.violate('work begins before its predecessor had time to end')
    this.#runs.add(run)
    this.#checkSignals()
  }

  #checkSignals(): void {
    if (this.#runs.size < 2) return
    const active = [...this.#runs].filter((run) => this.#isBound(run) && !run.leadership.signal.aborted)
    if (active.length > 1) this.#scene.truth.violate('two works run with unaborted signals')
  }

  #isBound({ epoch }: Run): boolean {
    return epoch === this.#scene.truth.epoch
  }

  #hasKey({ leadership: { key, revision } }: Run): boolean {
    return this.#scene.truth.pairs.get(PREFIX + key)?.createRevision === revision
  }
}
