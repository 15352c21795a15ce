import t from 'tap'
import { type SeededRandom, seededRandom } from '#support/base.ts'
import { matches, throws } from '#support/match.ts'
import { etcdserverpb as pb, decodeLosslessText } from '../../../proto/index.ts'
import { CommandFailed } from '../common/run.ts'
import { parseGoInt64, quoteBytes, splitQuotedWords } from './go-text.ts'
import { parseComparison, parseRequest } from './txn-input.ts'

const PIECES = [
  ...['put', 'get', 'del', 'mod', 'val', 'lease', '--prefix', '--rev', '--lease=', '--limit=', '--', '-h', '-'],
  ...['(', ')', '"', "'", '`', '\\', '\\x', '\\u', '\\U', '\\0', '=', '!=', '<', ' ', ' ', '\t', 'a', 'ä', '\udcff'],
  ...['0', '7f', 'd800', '00110000', '9223372036854775807', '99999999999999999999', '__proto__', 'constructor'],
]
const VALID = ['mod("a") > "1"', 'lease("a") = "7f"', 'val(`a`) != "b"', 'put "a" b', 'get a --rev 1', "del 'a' b"]

/** Bytes with many quotes, backslashes, control characters and parts of characters. */
const awkward = (random: SeededRandom): Buffer =>
  Buffer.concat(
    Array.from({ length: random.below(8) }, () =>
      random.chance(50)
        ? random.bytes(1)
        : Buffer.from(random.pick(['"', '\\', ' ', ')', 'ä', '\u2028', '😀', '\u{e0001}'])),
    ),
  )

t.test('any key and value pass through their quoted form unchanged', async (t) => {
  const random = seededRandom()
  const changed = []
  for (let i = 0; i < 1000; i++) {
    const [key, value] = [awkward(random), awkward(random)]
    const put = parseRequest(`put -- ${quoteBytes(key)} ${quoteBytes(value)}`).operation.requestPut!
    const compare = parseComparison(`value(${quoteBytes(key)}) = ${quoteBytes(value)}`)
    if (![put, compare].every((one) => key.equals(one.key) && value.equals(one.value!))) changed.push([key, value])
  }
  t.strictSame(changed, [])
})

t.test('any line gives a request that can be sent, or a refusal with an exit code of etcdctl', async (t) => {
  const random = seededRandom()
  const outcomes = new Set<string>()
  for (let i = 0; i < 3000; i++) {
    let line = random.pick(VALID)
    for (let edits = random.below(4); edits > 0; edits--) {
      const at = random.below(line.length + 1)
      line = line.slice(0, at) + random.pick(PIECES) + line.slice(at + random.below(3))
    }
    const encoders = {
      comparison: () => pb.CompareCodec.encode(parseComparison(line)),
      request: () => pb.RequestOpCodec.encode(parseRequest(line).operation),
    }
    for (const [name, encode] of Object.entries(encoders)) {
      try {
        encode()
        outcomes.add(name)
      } catch (error) {
        outcomes.add(error instanceof CommandFailed ? `exit ${error.exitCode}` : `${line}: ${String(error)}`)
      }
    }
  }
  t.strictSame([...outcomes].sort(), ['comparison', 'exit 128', 'exit 3', 'request'])
})

t.test('a comparison names its target, operator and value', async (t) => {
  const { CompareTarget, CompareResult } = pb
  matches(t, parseComparison('lease("a") != "1f"'), { target: CompareTarget.LEASE, result: CompareResult.NOT_EQUAL })
  t.equal(parseComparison('lease("a") = "1f"').lease, 31n)
  matches(t, parseComparison('c("a") < "10"'), { target: CompareTarget.CREATE, createRevision: 10, version: undefined })
  throws(t, () => parseComparison('mod("a") >= "1"'), { message: /^malformed comparison/ })
})

t.test('only a comment may follow a comparison or a request', async (t) => {
  for (const rest of [' && mod("b") > "0"', ' ||', ', mod("b") > "0"', '0', '"b"'])
    throws(t, () => parseComparison(`mod("a") > "1"${rest}`), { message: /^text after the comparison/, exitCode: 3 })
  for (const line of ['put a 1 && put b 2', 'put a two words', 'get a && get b', 'del a b c', 'put a is #fff'])
    throws(t, () => parseRequest(line), { message: /^text after the request/, exitCode: 3 })
  for (const name of ['get', 'put', 'del'])
    throws(t, () => parseRequest(`${name} a # a lone key`), { message: /^text after the request/, exitCode: 3 })
  t.strictSame(parseComparison('mod("a") > "1" # it exists'), parseComparison('mod("a") > "1"'))
  t.strictSame(parseRequest('put a 1 # the first').operation, parseRequest('put a 1').operation)
})

t.test('words end at spaces, unless they start with a quote', async (t) => {
  t.strictSame(splitQuotedWords(`a"b c" "d \\"e" 'f \\n' "open`), ['a"b', 'c"', 'd "e', 'f \\n', 'open'])
  t.equal(splitQuotedWords('"\\ud800"'), undefined)
  const large = '\\n'.repeat(1_000_000)
  t.equal(decodeLosslessText(parseRequest(`put a "${large}"`).operation.requestPut!.value).length, 1_000_000)
})

t.test('numbers have 64 bits', async (t) => {
  t.equal(parseGoInt64('-8000000000000000', 16, 'Int'), -(2n ** 63n))
  t.equal(parseGoInt64('FFFFFFFFFFFFFFFF', 16, 'Uint'), 2n ** 64n - 1n)
  t.match(parseGoInt64('8000000000000000', 16, 'Int'), /out of range/)
  for (const text of ['', '+1', '0x1', '1 ']) t.match(parseGoInt64(text, 16, 'Uint'), /invalid syntax/, text)
})
