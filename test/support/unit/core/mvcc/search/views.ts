// The reads of the search whose view may be revoked: their clients are slow, or leave.

import { copyBytes } from '#src/base/index.ts'
import { OPEN_END } from '#src/core/mvcc/keys/key-index.ts'
import type { PinnedView, RevokeCause, ViewHolder } from '#src/core/mvcc/read/pinned-view.ts'
import { PIN_GRACE_MS } from '#src/core/mvcc/read/read-pins.ts'
import type { Steps } from '#src/core/mvcc/slices.ts'
import { etcdserverpb, pairTagOf } from '#src/proto/index.ts'
import { storedValue } from '../model.ts'
import { check } from './check.ts'
import { sameRange } from './reads.ts'
import type { Run } from './run.ts'

class Client implements ViewHolder {
  readonly view: PinnedView
  canceled = false
  /** Resolves when the view is revoked. */
  readonly #revoked: Promise<void>
  readonly #run: Run
  readonly #cancelPercent: number
  #resolve!: (cause: RevokeCause) => void
  #isOver = false

  constructor(run: Run, oldest: number) {
    const { store, backend, clock } = run
    const pinnedMs = clock.wallMs()
    this.#run = run
    this.#cancelPercent = run.random.pick([0, 0, 30])
    this.view = store.pin(oldest, this)
    this.#revoked = new Promise<RevokeCause>((resolve) => (this.#resolve = resolve)).then((cause) => {
      const heldMs = Math.ceil(clock.wallMs() - pinnedMs)
      const hasCause = {
        canceled: this.canceled,
        close: store.isClosed,
        compaction: oldest < store.compactRevision,
        snapshot: backend !== run.backend && heldMs >= PIN_GRACE_MS.snapshot,
      }
      check(hasCause[cause], `a view is revoked with the false cause "${cause}"`)
      run.count(cause === 'canceled' ? 'canceled' : 'revoked')
    })
  }

  onRevoked(cause: RevokeCause): void {
    check(!this.#isOver, 'a view is revoked only while it is held')
    this.#isOver = true
    this.#resolve(cause)
  }

  /** Releases the view after `read`. A revoked one must release itself, or the next compaction never ends. */
  async during(read: Promise<void>): Promise<void> {
    await Promise.race([read, this.#revoked])
    if (!this.#isOver) this.view.release()
    this.#isOver = true
  }

  /** Never resolves once the view is revoked. */
  run<T>(steps: Steps<T>): Promise<T> {
    const { chance } = this.#run.random
    const next = steps.next.bind(steps)
    steps.next = () => {
      check(!this.#isOver && !this.canceled, 'a read ends when its view is revoked or its client has left')
      const step = next()
      this.canceled = step.done !== true && chance(this.#cancelPercent)
      return step
    }
    return new Promise((done) => (chance(50) ? this.view.run(steps, done) : this.view.runLong(steps, done)))
  }
}

/** Reads a range window by window, with pauses that may outlast the grace of a compaction or snapshot. */
export function slowRange(run: Run): void {
  const { model, clock, random } = run
  const query = run.draws.query(model)
  const expected = model.range(query)
  if (expected.kind !== 'ok') return
  const client = new Client(run, query.revision > 0 ? query.revision : model.revision)
  const { view } = client
  const pause = (): Promise<void> =>
    new Promise((resolve) => clock.after(random.chance(20) ? PIN_GRACE_MS.compaction + 2000 : 10, resolve))
  const readAll = async (): Promise<void> => {
    const read = view.range(query)
    await client.run(read.countSteps())
    await pause()
    await client.run(read.selectSteps(random.chance(50)))
    const encoder = view.encoder(read, pairTagOf(new etcdserverpb.RangeResponse()))
    const blocks: Uint8Array[] = []
    for (let pairs = 0; pairs < read.length; pairs += encoder.windowPairs) {
      await client.run(encoder.fillSteps(1 + random.below(2 * read.sizeBytes)))
      await pause()
      for (const block of encoder.takeAll()) {
        blocks.push(copyBytes(block))
        block.release?.()
      }
    }
    const bytes = Buffer.concat(blocks)
    check(bytes.length === read.sizeBytes, 'a slow range has the announced size')
    const { kvs } = etcdserverpb.RangeResponseCodec.decode(bytes)
    const { count, more } = read
    sameRange(run, { kind: 'ok', revision: view.revision, count, more, kvs }, expected, 'slow range')
  }
  run.await(client.during(readAll()))
}

/** Checks the conditions of several read-only transactions at once, which queue for cold values. */
export function conditions(run: Run): void {
  const { model, draws, random } = run
  for (let count = 3; count > 0; count--) {
    const [from, end] = [draws.name(), draws.end() ?? OPEN_END]
    const changes = model.inRange(model.revision, from, end)
    const failing = random.below(2 * changes.length + 1)
    const client = new Client(run, model.revision)
    let seen = 0
    const steps = client.view.newest().everyValueSteps(from, end, (kv) => {
      run.sameBytes(kv, storedValue(changes[seen]!), 'value of a condition')
      return seen++ !== failing
    })
    const judged = client.run(steps).then((verdict) => {
      check(seen === Math.min(failing + 1, changes.length), 'a condition reads up to the first value that fails')
      check(verdict === (changes.length === 0 ? undefined : failing >= changes.length), 'verdict of a condition')
    })
    run.await(client.during(judged))
  }
}
