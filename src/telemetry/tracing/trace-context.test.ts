import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { parseTraceparent, traceparentOf } from './trace-context.ts'

const TRACE = '4bf92f3577b34da6a3ce929d0e0e4736'
const SPAN = '00f067aa0ba902b7'

t.test('accepts valid contexts as etcd does', async (t) => {
  const cases: [string, boolean][] = [
    [`00-${TRACE}-${SPAN}-01`, true],
    [`00-${TRACE}-${SPAN}-00`, false],
    [`00-${TRACE}-${SPAN}-03`, true],
    [`00-${TRACE}-${SPAN}-02`, false],
    // A later version may have more fields.
    [`01-${TRACE}-${SPAN}-01`, true],
    [`cc-${TRACE}-${SPAN}-ff-what-ever`, true],
  ]
  for (const [text, isSampled] of cases) {
    const context = parseTraceparent(text)
    t.equal(context?.isSampled, isSampled, text)
    t.equal(traceparentOf(context!), `00-${TRACE}-${SPAN}-01`)
  }
})

t.test('rejects all other values', async (t) => {
  const wrong = [
    undefined,
    '',
    `ff-${TRACE}-${SPAN}-01`,
    `00-${TRACE}-${SPAN}-04`,
    `00-${TRACE}-${SPAN}-01-`,
    `00-${TRACE}-${SPAN}-01-more`,
    `01-${TRACE}-${SPAN}-01more`,
    `00-${TRACE.toUpperCase()}-${SPAN}-01`,
    `00-${TRACE}0-${SPAN}-01`,
    `00-${'0'.repeat(32)}-${SPAN}-01`,
    `00-${TRACE}-${'0'.repeat(16)}-01`,
    ` 00-${TRACE}-${SPAN}-01`,
    `00-${TRACE}-${SPAN}-01\n`,
  ]
  for (const text of wrong) t.equal(parseTraceparent(text), undefined, JSON.stringify(text))
})

t.test('any text gives a complete context or none', async (t) => {
  const { below } = seededRandom()
  const valid = `00-${TRACE}-${SPAN}-01`
  let taken = 0
  for (let round = 0; round < 20_000; round++) {
    const at = below(valid.length)
    const text = valid.slice(0, at) + '0123456789abcdefABF-\n é'[below(24)]! + valid.slice(at + below(3))
    const context = parseTraceparent(text)
    if (context === undefined) continue
    taken++
    if (traceparentOf(context).slice(3, 52) !== text.slice(3, 52)) t.fail(JSON.stringify(text))
  }
  t.ok(taken > 1000, `${taken} contexts`)
})
