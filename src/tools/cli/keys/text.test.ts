import t from 'tap'
import { bytesOfKey, unescapeKey } from '../../../base/index.ts'
import { seededRandom } from '#support/base.ts'
import { printableKey, printableValue } from './text.ts'
import { valueDiffLines } from './values.ts'

t.test('any bytes become harmless text, and --escaped reads a key back', async (t) => {
  const random = seededRandom()
  const pieces = ['\x1b[2J', '\x9b', '\u202e', '\ufeff', '\r', '\n', '%41', 'é', '日本', '😀', 'a'].map((text) =>
    Buffer.from(text),
  )
  const wrong = []
  for (let i = 0; i < 3000; i++) {
    const bytes = Buffer.concat(
      Array.from({ length: random.below(6) }, () => (random.chance(90) ? random.pick(pieces) : random.bytes(1))),
    )
    const isHarmless = !/\p{C}/u.test(printableKey(bytes) + printableValue(bytes).replace(/[\n\t]/g, ''))
    if (!isHarmless || !bytes.equals(bytesOfKey(unescapeKey(printableKey(bytes))!))) wrong.push(bytes.toString('hex'))
  }
  t.same(wrong, [])
  t.equal(printableKey(Buffer.from('/日本/\x1b')), '/日本/%1B')
  t.equal(printableValue(Buffer.from('a\n\xff\x07', 'latin1')), 'a\n\\xFF\\x07')
})

t.test('a change is shown by lines, and compact JSON by its fields', async (t) => {
  const change = (before: string | undefined, after: string) =>
    valueDiffLines(Buffer.from('k'), before === undefined ? undefined : Buffer.from(before), Buffer.from(after), false)
  t.same(await change(undefined, 'a\nb'), ['+a', '+b'])
  t.same(await change('1\n2\n3\n4\n5', '1\n2\n3\n4\nx'), ['@@ line 3', ' 3', ' 4', '-5', '+x'])
  t.same(await change('a', 'a\n'), [' a', '+'])
  t.same(await change('a', ''), ['-a'])
  t.same([await change('a', 'a'), await change('a', 'k8s\0')], [['(the same value)'], ['(binary value)']])
  const json = (replicas: string): string => `{"note":"${'a,\\"'.repeat(30)}","a":1,"b":2,"replicas":${replicas},"z":0}`
  t.same((await change(json('9007199254740992'), json('9007199254740993'))).slice(-3), [
    '-"replicas":9007199254740992,',
    '+"replicas":9007199254740993,',
    ' "z":0}',
  ])
  const lines = (start: number): string => Array.from({ length: 5000 }, (_, i) => start + i).join('\n')
  t.equal((await change(lines(0), lines(1e6))).length, 10_000, 'a complete rewrite ends')
  t.equal((await change(undefined, `["${'x'.repeat(1_500_000)}",1]`)).length, 2)
})
