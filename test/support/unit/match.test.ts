// Runs: quick
import { inspect } from 'node:util'
import t from 'tap'
import { containing, matches, rejects, throws } from './match.ts'

/** Stands for a test, and keeps the last failure. */
class Recorder {
  failure: { message?: unknown; differences?: string[]; stack?: string } = {}
  pass = (): boolean => true
  fail = (message?: unknown, extra?: object): boolean => {
    this.failure = { message, ...extra }
    return false
  }
}

const coded = (code: string): Error => Object.assign(new Error('failed'), { code })
const raise = (error: unknown) => (): never => {
  throw error
}

const CASES: readonly (readonly [pattern: unknown, accepted: unknown[], refused: unknown[]])[] = [
  ['4', ['4'], ['14', '41', 4]],
  ['active', ['active'], ['inactive']],
  ['', [''], ['a', 0, undefined]],
  [4, [4], ['4', 4n]],
  [undefined, [undefined], [null, 0]],
  [[], [[]], [[1], '', { length: 0 }]],
  [[1, 2], [[1, 2]], [[1], [1, 2, 3], [2, 1]]],
  [{}, [{ a: 1 }], [undefined, null, 'a']],
  [{ a: undefined }, [{}], [{ a: 1 }]],
  [{ a: [{ b: '4' }] }, [{ a: [{ b: '4', c: 1 }], d: 1 }], [{}, { a: [{ b: '14' }] }, { a: [{ b: '4' }, {}] }]],
  [{ length: 1 }, [['a']], [[], 'a']],
  [/4|fine/g, ['14', '4'], ['5', 4, ['4'], undefined]],
  [containing('a.b[$|(\\'), ['1 a.b[$|(\\ 2'], ['axb[$|(\\', 'a.b']],
  [Number, [0], ['0', NaN, Infinity]],
  [String, [''], [1]],
  [Boolean, [false], [0]],
  [BigInt, [1n], [1]],
  [TypeError, [new TypeError()], [new Error(), { name: 'TypeError' }]],
  [Uint8Array.of(1), [Uint8Array.of(1), Buffer.of(1)], [Buffer.of(2), Buffer.of(1, 2), [1]]],
  [new Set(['4']), [new Set(['4'])], [new Set(['14']), new Set(['4', '5']), ['4']]],
  [new Map([[1, '4']]), [new Map([[1, '4']])], [new Map([[1, '14']]), new Map([[1, '4']]).set(2, '4'), {}]],
  [new Error('failed'), [coded('4')], [new Error('not failed'), new TypeError('failed'), { message: 'failed' }]],
  [coded('4'), [coded('4')], [coded('14')]],
  [{ name: 'Error', message: 'failed' }, [coded('4')], [new Error('not failed'), new TypeError('failed')]],
]

t.test('a pattern accepts only the values that it describes', async (t) => {
  for (const [pattern, accepted, refused] of CASES) {
    const isMatch = (found: unknown): boolean => matches(new Recorder(), [found], [pattern])
    t.strictSame([accepted.filter(isMatch), refused.filter(isMatch)], [accepted, []], inspect(pattern).split('\n')[0]!)
  }
})

t.test('throws and rejects need an error that matches', async (t) => {
  for (const [run, pattern, isMatch] of [
    [raise(coded('4')), { code: '4' }, true],
    [raise(coded('14')), { code: '4' }, false],
    [raise(coded('4')), /^failed$/, true],
    [raise(coded('4')), /Error/, false],
    [raise(undefined), {}, false],
    [() => coded('4'), { code: '4' }, false],
  ] as const) {
    const work = async (): Promise<unknown> => run()
    t.equal(throws(new Recorder(), run, pattern), isMatch)
    t.equal(await rejects(new Recorder(), work, pattern), isMatch)
    t.equal(await rejects(new Recorder(), work(), pattern), isMatch)
  }
})

t.test("a failure names each path, both values and the caller's line", async (t) => {
  const found = { a: [{ b: '14' }], c: [1] }
  const pattern = { a: [{ b: '4' }], c: [] }
  const lineOf = (stack = ''): string => /[\w.]+\.[jt]s:\d+/.exec(stack)![0]
  const calls: [string, (recorder: Recorder) => [Error, unknown]][] = [
    ['found', (recorder) => [new Error(), matches(recorder, found, pattern, 'title')]],
    ['error', (recorder) => [new Error(), throws(recorder, raise(found), pattern, 'title')]],
    ['error', (recorder) => [new Error(), rejects(recorder, Promise.reject(found), pattern, 'title')]],
  ]
  for (const [root, call] of calls) {
    const recorder = new Recorder()
    const [place, verdict] = call(recorder)
    await verdict
    const { message, differences, stack } = recorder.failure
    t.equal(message, 'title')
    t.strictSame(differences, [`${root}.a[0].b is '14', not '4'`, `${root}.c is [ 1 ], not []`])
    t.equal(lineOf(stack), lineOf(place.stack))
  }
})
