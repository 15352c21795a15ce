import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { PIN_GRACE_MS, type Pin, ReadPins } from './read-pins.ts'

t.test('a wait ends with the last pin below its revision, also one that came later', async (t) => {
  const random = seededRandom()
  const clock = new HandClock()
  const pins = new ReadPins(clock)
  const held: Pin[] = []
  let waits: { revision: number; isOver: boolean }[] = []
  for (let step = 0; step < 2000; step++) {
    if (held.length < 6 && random.chance(50)) held.push(pins.pin(1 + random.below(4)))
    else for (const pin of held.splice(random.below(held.length + 1), 1).flatMap((pin) => [pin, pin])) pins.release(pin)
    const wait = { revision: 2 + random.below(4), isOver: false }
    void pins.releasedBelow(wait.revision, 'compaction').then(() => (wait.isOver = true))
    waits.push(wait)
    await Promise.resolve()
    for (const { revision, isOver } of waits)
      if (isOver !== held.every((pin) => pin.revision >= revision)) t.fail(`step ${step}, below ${revision}`)
    waits = waits.filter(({ isOver }) => !isOver)
  }
  for (const pin of held) pins.release(pin)
  t.equal(clock.timers, 0)
})

class Holder {
  idleMs: number | undefined
  cause: string | undefined
  readonly #pins: ReadPins
  #pin: Pin

  constructor(pins: ReadPins, revision: number, idleMs?: number) {
    this.idleMs = idleMs
    this.#pins = pins
    this.#pin = pins.pin(revision, this)
  }

  moveTo(revision: number): void {
    const before = this.#pin
    this.#pin = this.#pins.pin(revision, this)
    this.#pins.release(before)
  }

  onExpired(cause: string): void {
    this.cause = cause
    this.#pins.release(this.#pin)
  }
}

t.test('pins expire after the grace of a wait, moved or not, and those of readers when these pause', async (t) => {
  const clock = new HandClock()
  const pins = new ReadPins(clock)
  const [moving, reading, pausing] = [new Holder(pins, 1), new Holder(pins, 1, 0), new Holder(pins, 1, 4000)]
  const above = new Holder(pins, 9)
  const causes = (): unknown[] => [moving, pausing, reading, above].map(({ cause }) => cause)
  let sparesReaders = true
  const released = pins.releasedBelow(9, 'compaction', () => sparesReaders)
  clock.tick(PIN_GRACE_MS.compaction - 1)
  moving.moveTo(8)
  t.equal(moving.cause, undefined)
  clock.tick(1)
  t.strictSame(causes(), ['compaction', undefined, undefined, undefined])
  pausing.idleMs = PIN_GRACE_MS.compaction
  clock.tick(PIN_GRACE_MS.compaction - 4000)
  t.strictSame(causes(), ['compaction', 'compaction', undefined, undefined])
  sparesReaders = false
  clock.tick(PIN_GRACE_MS.compaction)
  await released
  pins.close()
  t.strictSame([causes(), clock.timers], [['compaction', 'compaction', 'compaction', 'close'], 0])
})

t.test('a pin without a holder never expires', async (t) => {
  const clock = new HandClock()
  const pins = new ReadPins(clock)
  const pin = pins.pin(1)
  let isOver = false
  const released = pins.releasedBelow(Infinity, 'snapshot').then(() => (isOver = true))
  await clock.advance(10 * PIN_GRACE_MS.snapshot)
  pins.close()
  await clock.settle()
  t.notOk(isOver)
  pins.release(pin)
  await released
})
