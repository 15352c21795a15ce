// The units and words of the status page and the commands.
import t from 'tap'
import * as pageKeys from '#src/api/ui/key-text.js'
import * as page from '#src/api/ui/words.js'
import { seededRandom } from '#support/base.js'
import * as commandKeys from '#src/tools/cli/keys/text.js'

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

t.test('keys and values look the same, and the page reads its own texts back', async (t) => {
  const random = seededRandom()
  const pieces = ['\x1b', '\u202e', '\ufeff', '\n', '%41', '&', 'é', '😀', 'a'].map((text) => Buffer.from(text))
  const all = Array.from({ length: 2000 }, () =>
    Buffer.concat(
      Array.from({ length: random.below(6) }, () => (random.chance(90) ? random.pick(pieces) : random.bytes(1))),
    ),
  )
  const wrong = all.filter((bytes) => {
    const key = bytes.toString('latin1')
    const isSame =
      pageKeys.keyText(key) === commandKeys.printableKey(bytes) &&
      pageKeys.valueText(key) === commandKeys.printableValue(bytes)
    return !isSame || [pageKeys.keyText(key), pageKeys.urlText(key)].some((text) => pageKeys.parseKey(text) !== key)
  })
  t.same(wrong, [])
})
