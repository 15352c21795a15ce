import t from 'tap'
import { keyOf } from '../../base/index.ts'
import { seededRandom } from '#support/base.ts'
import { type LogFields, noMetrics, silentLogger } from '../../env/index.ts'
import { HandClock } from '#support/env.ts'
import { keyText } from './key-text.ts'
import { LineQueue, type AuditSink } from './line-queue.ts'
import { LineWriter } from './line-writer.ts'

function add(queue: LineQueue, fields: string): void {
  queue.begin().text(fields)
  queue.end()
}

function setUp(write: AuditSink['write'], bufferBytes = 50_000) {
  const clock = new HandClock()
  const told = { dropped: 0 }
  const warn = (_: string, fields?: LogFields): void => void (told.dropped += Number(fields?.['dropped'] ?? 0))
  const env = { clock, logger: { ...silentLogger, warn }, metrics: noMetrics }
  return { clock, told, queue: new LineQueue({ write, close: async () => undefined }, 'm', bufferBytes, env) }
}

t.test(
  'with failed and partial writes, each line arrives whole and in order or is counted at its position',
  async (t) => {
    const random = seededRandom()
    let text = ''
    let failsPercent = 30
    const { clock, told, queue } = setUp(async (blocks) => {
      const bytes = Buffer.concat(blocks)
      if (random.below(100) < failsPercent) throw new Error('full')
      const taken = Math.min(bytes.length, 1 + random.below(40_000))
      text += Buffer.from(bytes.subarray(0, taken)).toString()
      return taken
    })
    for (let n = 0; n < 3000; n++) {
      add(
        queue,
        `,"n":${n},"at":"${new Date(clock.wallMs()).toISOString()}","pad":"${'x'.repeat(n % 1000 === 0 ? 60_000 : random.below(1000))}"`,
      )
      if (n % 20 === 0) await clock.advance(random.below(100))
    }
    failsPercent = 0
    await queue.close()
    let [next, lastSeq, gaps] = [0, 0, 0]
    for (const line of text.trimEnd().split('\n')) {
      const { n = next, seq, dropped = 0 } = JSON.parse(line) as { n?: number; seq: number; dropped?: number }
      if (n !== next || seq !== lastSeq + dropped + 1) t.fail(line)
      if (dropped === 0 && !/^\{"time":("[^"]+").*"at":\1/.test(line)) t.fail(line)
      next += dropped || 1
      gaps += dropped
      lastSeq = seq
    }
    t.equal(next, 3000)
    t.ok(gaps > 100 && gaps < 2900, `${gaps} dropped`)
    t.equal(told.dropped, gaps)
    t.equal(clock.timers, 0)
  },
)

t.test('an idle output keeps up with a burst of many times the buffer', async (t) => {
  const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
  let lines = 0
  // A write takes three turns, however large it is. No time passes.
  const { told, queue } = setUp(async (blocks) => {
    for (let i = 0; i < 3; i++) await turn()
    const bytes = Buffer.concat(blocks)
    lines += bytes.toString().split('\n').length - 1
    return bytes.length
  }, 4_000_000)
  for (let n = 0; n < 200; n++) {
    add(queue, `,"pad":"${'x'.repeat(64_000)}"`)
    if (n % 4 === 3) await turn()
  }
  await queue.close()
  t.same([lines, told.dropped], [200, 0])
})

t.test('closes beside a write that never ends, and reports its lines', async (t) => {
  const { clock, told, queue } = setUp(() => new Promise(() => undefined))
  add(queue, '')
  await clock.advance(100)
  add(queue, '')
  await Promise.all([queue.close(), clock.advance(2000)])
  t.equal(told.dropped, 2)
  t.equal(clock.timers, 0)
})

t.test('the writer agrees with strings, also beyond its first buffer', async (t) => {
  const numbers = Array.from({ length: 16 }, (_, power) => [10 ** power - 1, 10 ** power]).flat()
  const keys = Array.from({ length: 250 }, (_, n) => Uint8Array.from({ length: 900 + n }, (_, i) => i))
  const writer = new LineWriter()
  for (const number of numbers) writer.integer(number)
  for (const key of keys) writer.key(key)
  t.ok(keyOf(writer.take()) === numbers.join('') + keys.map((key) => keyText(keyOf(key))).join(''))
})
