// The units and words of the status page and the commands.
import t from 'tap'
import { indentJson } from '#src/api/ui/indent-json.ts'
import * as pageKeys from '#src/api/ui/key-text.ts'
import * as page from '#src/api/ui/words.ts'
import { seededRandom } from '#support/base.ts'
import * as commandKeys from '#src/tools/cli/keys/text.ts'

t.test('sizes and durations get a fitting unit', async (t) => {
  t.same([0, 1023, 1536, 20_480, 2 ** 31].map(page.bytesText), ['0 bytes', '1,023 bytes', '1.5 KiB', '20 KiB', '2 GiB'])
  t.same([9e3, 6e5, 9e6, 2.6e8].map(page.durationText), ['9 s', '10 min', '2 h', '3 days'])
})

t.test('versions say what is known of a member', async (t) => {
  const build = { version: '0.2.0', commit: '0123abcd-dirty' }
  for (const [member, text] of [
    [{ program: 'quorate', build, version: '3.7.1' }, 'quorate 0.2.0 (0123abcd-dirty)'],
    [{ program: 'etcd', version: '3.5.30' }, 'etcd 3.5.30'],
    [{ version: '3.5.30' }, '3.5.30'],
    [{ program: 'etcd' }, ''],
  ] as const) {
    t.equal(page.versionText(member), text)
  }
})

t.test('the same bytes are escaped as by the commands, and the page reads its own texts back', async (t) => {
  const random = seededRandom()
  const pieces = ['\x1b', '\u202e', '\ufeff', '\n', '%41', '⟨', '0A⟩', '&', 'é', '😀', 'a'].map((text) =>
    Buffer.from(text),
  )
  const all = Array.from({ length: 2000 }, () =>
    Buffer.concat(
      Array.from({ length: random.below(6) }, () => (random.chance(90) ? random.pick(pieces) : random.bytes(1))),
    ),
  )
  const wrong = all.filter((bytes) => {
    const key = bytes.toString('latin1')
    const text = pageKeys.keyText(key)
    const asInCommands = text.replaceAll('%', '%25').replace(/⟨(..)⟩/g, '%$1')
    const isSame =
      (bytes.includes('⟨') || asInCommands === commandKeys.printableKey(bytes)) &&
      pageKeys.valueText(key) === commandKeys.printableValue(bytes)
    return !isSame || pageKeys.parseKey(text) !== key || pageKeys.parseUrlText(pageKeys.urlText(key)) !== key
  })
  t.same(wrong, [])
})

t.test('indenting JSON moves only white space, and is bounded', async (t) => {
  const random = seededRandom()
  const leaves = [null, true, -1.5e-7, '', '\\', '"', '\\"', ' [ {, : ', 'é\n']
  const some = <T>(make: (i: number) => T): T[] => Array.from({ length: random.below(4) }, (_, i) => make(i))
  const value = (depth: number): unknown =>
    depth === 0 || random.chance(30)
      ? random.pick(leaves)
      : random.chance(50)
        ? some(() => value(depth - 1))
        : Object.fromEntries(some((i) => [`${random.pick(leaves)}${i}`, value(depth - 1)]))
  const wrong = Array.from({ length: 2000 }, () => [value(4)]).filter((one) => {
    const text = JSON.stringify(one, null, random.pick(['', '\t', '\r ']))
    return (
      indentJson(text) !== JSON.stringify(one, null, 2) ||
      indentJson(text.slice(0, random.below(text.length))) !== undefined
    )
  })
  t.same(wrong, [])
  t.equal(indentJson(`["${'\\n'.repeat(1_000_000)}"]`)?.length, 2_000_008)
  const nested = (depth: number, inner: string): string => '['.repeat(depth) + inner + ']'.repeat(depth)
  for (const text of ['1', '"a"', '{}{}', nested(100_000, ''), nested(60, `${'0,'.repeat(100_000)}0`)])
    t.equal(indentJson(text), undefined, text.slice(0, 10))
})
