// Runs a program of `steps.ts` with quorate's client, on a server that nobody else uses.
import { type EtcdClient, type LiveMap, type Lock, type Watch, connect } from '#src/index.ts'
import type { ClusterMember } from '../../../support/cluster.ts'
import { HANG_MS, delay, waitFor } from '../../../support/wait.ts'
import { type Relay, relayTo } from '../../../integration/embed/relay.ts'
import { PREFIXES, type Step, type Writer } from './steps.ts'

export const DELIVERED = 'delivered'
/** `DELIVERED` or the fault, for each watch, map and lock of a program. */
type Outcomes = ReadonlyMap<string, string>

interface Change {
  readonly type: 'put' | 'delete'
  readonly key: string
  readonly modRevision: number
}

interface Reader {
  readonly step: Step & { do: 'watch' }
  readonly watch: Watch
  /** First revision that it must report. */
  from: number
  readonly seen: Change[]
  isPaused: boolean
}

const BURST_BYTES = 6_000_000
const TXN_BYTES = 200_000
/** Calls in a row beside which a drained connection brings less than `CALM_BYTES`. */
const CALM_CALLS = 5
const CALM_BYTES = 10_000
const TTL_S = 600
const FAR = 1_000_000

export const runProgram = async (steps: readonly Step[], server: ClusterMember): Promise<Outcomes> => {
  const relay = await relayTo(server.clientUrl)
  const own = await connect({ endpoints: relay.endpoint, timeoutMs: HANG_MS })
  const other = await connect({ endpoints: server.clientUrl, timeoutMs: HANG_MS })
  try {
    return await new Run({ own, other }, server, relay).play(steps)
  } finally {
    await Promise.all([own.close(), other.close()])
    relay.close()
  }
}

class Run {
  readonly #clients: Readonly<Record<Writer, EtcdClient>>
  readonly #server: ClusterMember
  readonly #relay: Relay
  readonly #outcomes = new Map<string, string>()
  readonly #history: Change[] = []
  readonly #readers = new Map<string, Reader>()
  readonly #maps = new Map<string, { readonly prefix: string; readonly map: LiveMap }>()
  readonly #locks = new Map<string, { readonly held: Lock; readonly next: Promise<Lock | undefined> | undefined }>()
  /** Oldest revision from which a watch may start. */
  #oldest = 0

  constructor(clients: Record<Writer, EtcdClient>, server: ClusterMember, relay: Relay) {
    this.#clients = clients
    this.#server = server
    this.#relay = relay
  }

  async play(steps: readonly Step[]): Promise<Outcomes> {
    await this.#clients.other.deletePrefix('', { everything: true })
    this.#oldest = (await this.#clients.other.put('elsewhere/0', '')).revision
    for (const step of steps) {
      // No `await` lies between a watch that is not awaited and the next call.
      if (step.do === 'watch' && step.start === 'unawaited') this.#watch(step, undefined)
      else await this.#take(step)
    }
    await this.#close()
    await this.#unlock()
    return this.#outcomes
  }

  async #take(step: Step): Promise<void> {
    const { own, other } = this.#clients
    switch (step.do) {
      case 'watch': {
        const next = (await this.#revision()) + 1
        const from = step.start === 'history' ? this.#oldest + 1 : step.start === 'future' ? next + FAR : next
        const reader = this.#watch(step, step.start === 'ready' ? undefined : from)
        if (step.start === 'ready') reader.from = await reader.watch.ready
        return
      }
      case 'follow':
        this.#maps.set(step.name, { prefix: step.prefix, map: await own.follow(step.prefix) })
        return void this.#outcomes.set(step.name, DELIVERED)
      case 'close':
        return this.#close()
      case 'write': {
        const keys = Array.from({ length: step.count }, (_, i) => `${step.prefix}${i}`)
        const first = Math.min(...(await Promise.all(keys.map((key) => this.#put(step.by, key)))))
        if (step.by === 'own') for (const reader of this.#readers.values()) reader.from ||= first
        return
      }
      case 'burst':
        return this.#burst(step.prefix, step.valueBytes)
      case 'lease': {
        const [key, lease] = [`${step.prefix}leased`, await own.lease(TTL_S)]
        this.#history.push({ type: 'put', key, modRevision: (await own.put(key, '', { lease })).revision })
        await lease.revoke()
        return void this.#history.push({ type: 'delete', key, modRevision: await this.#revision() })
      }
      case 'lock': {
        const take = (): Promise<Lock> => own.lock(step.name, { ttl: TTL_S, timeoutMs: TTL_S * 1000 })
        this.#locks.set(step.name, {
          held: await take(),
          next: step.hasWaiter ? take().catch(() => undefined) : undefined,
        })
        if (step.hasWaiter) await waitFor('the waiter', async () => (await other.count(`${step.name}/`)) === 2)
        return void this.#outcomes.set(step.name, DELIVERED)
      }
      case 'pause':
      case 'resume':
        for (const [name, reader] of this.#readers) reader.isPaused = step.do === 'pause' && step.names.includes(name)
        return
      case 'settle':
        return this.#settle()
      case 'idle': {
        const revision = await this.#revision()
        await Promise.all([
          // A watch without progress shows that by itself, when it resumes.
          ...[...this.#readers].map(([name, { watch }]) => this.#until(name, () => watch.revision >= revision)),
          ...[...this.#maps].map(([name, { map }]) => this.#expect(name, 'stays stale', () => !map.isStale)),
        ])
        return
      }
      case 'compact': {
        await this.#drain()
        const revision = await this.#revision()
        if (revision > this.#oldest) await this.#clients[step.by].compact((this.#oldest = revision))
        return
      }
      case 'cut':
      case 'restart':
        if (step.do === 'cut') this.#relay.cut()
        else await this.#server.kill().then(() => this.#server.start())
        // A write on a connection that has just died would have an unknown outcome.
        for (const client of [own, other]) await waitFor('a connection', () => client.getAll('-').catch(() => false))
    }
  }

  #watch(step: Reader['step'], from: number | undefined): Reader {
    const { name, prefix, only, isSlow } = step
    const watch = this.#clients.own.watchAll(prefix, { from, only })
    const reader: Reader = { step, watch, from: from ?? 0, seen: [], isPaused: false }
    const read = async (): Promise<void> => {
      for await (const { type, key, modRevision } of watch) {
        reader.seen.push({ type, key, modRevision })
        if (isSlow === true && reader.seen.length % 10 === 1) await delay(1)
        while (reader.isPaused) await delay(50)
      }
    }
    this.#outcomes.set(name, DELIVERED)
    read().catch((error: Error & { code?: string }) => this.#fail(name, `fails with ${error.code ?? error.message}`))
    this.#readers.set(name, reader)
    return reader
  }

  async #put(by: Writer, key: string): Promise<number> {
    const { revision } = await this.#clients[by].put(key, '')
    this.#history.push({ type: 'put', key, modRevision: revision })
    return revision
  }

  async #burst(prefix: string, valueBytes: number): Promise<void> {
    const keys = Array.from({ length: TXN_BYTES / valueBytes }, (_, i) => `${prefix}large/${i}`)
    const then = keys.map((put) => ({ put, value: 'x'.repeat(valueBytes) }))
    for (let bytes = 0; bytes < BURST_BYTES; bytes += TXN_BYTES) {
      const { revision } = await this.#clients.other.txn({ then })
      for (const key of keys) this.#history.push({ type: 'put', key, modRevision: revision })
    }
  }

  async #settle(): Promise<void> {
    await Promise.allSettled([...this.#readers.values()].map(({ watch }) => watch.ready))
    for (const key of PREFIXES.map((prefix) => `${prefix}mark`)) {
      await this.#put('other', key)
      this.#history.push({ type: 'delete', key, modRevision: (await this.#clients.other.delete(key)).revision })
    }
    const readers = [...this.#readers].filter(([, { isPaused }]) => !isPaused)
    await Promise.all([
      ...readers.map(([name, reader]) => {
        const last = this.#due(reader).at(-1)?.modRevision ?? 0
        return this.#expect(name, 'is silent', () => (reader.seen.at(-1)?.modRevision ?? 0) >= last)
      }),
      ...[...this.#maps].map(async ([name, { prefix, map }]) => {
        const stored = textOf(await this.#clients.other.getAll(prefix, { keysOnly: true }))
        const last = this.#history.findLast(({ key }) => key.startsWith(prefix))!.modRevision
        await this.#expect(name, 'differs', () => map.revision >= last && textOf([...map.values()]) === stored)
      }),
    ])
  }

  /** Waits until the client takes no more events. A server may cancel a watcher whose events are still under way. */
  async #drain(): Promise<void> {
    for (let calm = 0; calm < CALM_CALLS; calm++) {
      const before = this.#relay.received()
      await this.#clients.own.getAll('-')
      if (this.#relay.received() - before > CALM_BYTES) calm = -1
    }
  }

  async #close(): Promise<void> {
    await this.#settle()
    for (const [name, reader] of this.#readers) {
      // A watch that was not awaited may start earlier than it must.
      if (reader.step.start === 'unawaited')
        reader.from = Math.min(reader.from, reader.seen[0]?.modRevision ?? Infinity)
      const due = this.#due(reader)
      if (JSON.stringify(reader.seen) !== JSON.stringify(due))
        this.#fail(name, `reports ${reader.seen.length} events, which are not the ${due.length} that were written`)
      reader.watch.close()
    }
    for (const { map } of this.#maps.values()) map.close()
    this.#readers.clear()
    this.#maps.clear()
  }

  async #unlock(): Promise<void> {
    for (const [name, { held, next }] of this.#locks) {
      let isPassed = next === undefined
      void next?.then((lock) => (isPassed = lock !== undefined))
      await this.#revision()
      if (held.signal.aborted || (isPassed && next !== undefined)) this.#fail(name, 'is lost')
      await held.release()
      await this.#expect(name, 'is not passed on', () => isPassed)
    }
  }

  #due({ step: { prefix, only }, from }: Reader): Change[] {
    return this.#history
      .filter(({ type, key, modRevision }) => modRevision >= from && key.startsWith(prefix) && type === (only ?? type))
      .sort((a, b) => a.modRevision - b.modRevision)
  }

  async #revision(): Promise<number> {
    return (await this.#clients.other.getAll('-')).revision
  }

  /** Resolves with false at the timeout. Does not wait for what has failed. */
  #until(name: string, holds: () => boolean): Promise<boolean> {
    const isOver = (): boolean => this.#outcomes.get(name) !== DELIVERED || holds()
    return waitFor(name, isOver, { intervalMs: 25 }).catch(() => false)
  }

  async #expect(name: string, fault: string, holds: () => boolean): Promise<void> {
    if (!(await this.#until(name, holds))) this.#fail(name, fault)
  }

  #fail(name: string, fault: string): void {
    if (this.#outcomes.get(name) === DELIVERED) this.#outcomes.set(name, fault)
  }
}

const textOf = (pairs: readonly Omit<Change, 'type'>[]): string =>
  pairs
    .map(({ key, modRevision }) => `${key}@${modRevision}`)
    .sort()
    .join()
