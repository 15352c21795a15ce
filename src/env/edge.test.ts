import t from 'tap'
import { HandClock } from '#support/env.ts'
import { throws } from '#support/match.ts'
import { InvariantViolation } from '../base/index.ts'
import { markExceptionsFatal, createEdge, setContainedExceptionHook } from './edge.ts'
import { silentLogger } from './logger.ts'
import { type BlockGenerator, createMessageSource } from './message-source.ts'
import { noMetrics } from './metrics.ts'
import { Code } from './status.ts'

function scene() {
  const seen = { lines: 0, counted: 0 }
  const clock = new HandClock()
  const logger = { ...silentLogger, error: () => void seen.lines++ }
  const metrics = { ...noMetrics, counter: () => ({ inc: () => void seen.counted++ }) }
  const edge = createEdge({ clock, logger, metrics })
  /** Runs `work` as the edge does. */
  const guarded = (work: () => unknown): unknown => {
    try {
      return work()
    } catch (error) {
      return edge.contain(error, '10.0.0.1:1').code
    }
  }
  return { seen, clock, guarded }
}

const fail = (thrown: unknown): never => {
  throw thrown
}

t.test('counts every exception, and logs only a few', async (t) => {
  const failTest = setContainedExceptionHook(undefined)
  t.teardown(() => void setContainedExceptionHook(failTest))
  const { seen, clock, guarded } = scene()
  for (let i = 0; i < 100; i++)
    t.equal(
      guarded(() => fail(new TypeError('bug'))),
      Code.internal,
    )
  t.same(seen, { lines: 10, counted: 100 })
  clock.skip(10_000)
  guarded(() => fail('not an error'))
  t.same(seen, { lines: 11, counted: 101 })
})

t.test('passes on broken invariants, and whatever the state or a lazy response throws', async (t) => {
  class State {
    static {
      markExceptionsFatal(this)
    }

    readonly #sum = 1

    add(a: number, b = 10): number {
      return this.#sum + a + b
    }

    change(thrown: unknown): void {
      fail(thrown)
    }
  }
  function* blocks(): BlockGenerator {
    yield fail(new RangeError('store'))
    return undefined
  }
  const { seen, guarded } = scene()
  t.equal(new State().add(100), 111)
  throws(t, () => guarded(() => fail(new InvariantViolation('broken'))), { message: 'broken' })
  throws(t, () => guarded(() => new State().change(new TypeError('state'))), { name: 'TypeError', message: 'state' })
  throws(t, () => guarded(() => new State().change('text')), { message: 'text' })
  throws(t, () => guarded(() => new State().change(Object.freeze(new Error('frozen')))), { message: 'frozen' })
  throws(t, () => guarded(() => createMessageSource(1, blocks()).blocks.next()), { message: 'store' })
  t.same(seen, { lines: 0, counted: 0 })
})
