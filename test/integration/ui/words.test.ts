// The status page and `quorate status` cannot share code, so this compares their units and words.
import t from 'tap'
import * as pageKeys from '#src/api/ui/key-text.js'
import * as page from '#src/api/ui/words.js'
import { seededRandom } from '#support/base.js'
import * as command from '#src/tools/cli/common/status-text.js'
import * as commandKeys from '#src/tools/cli/keys/text.js'

t.test('sizes and durations look the same', async (t) => {
  const values = Array.from({ length: 200 }, (_, i) => Math.floor(1.17 ** i) - 1)
  t.same(values.map(page.bytesText), values.map(command.bytesText))
  t.same([NaN, -1, ...values].map(page.durationText), [NaN, -1, ...values].map(command.durationText))
  t.same([0, 1023, 1536, 20_480, 2 ** 31].map(page.bytesText), ['0 bytes', '1,023 bytes', '1.5 KiB', '20 KiB', '2 GiB'])
  t.same([9e3, 6e5, 9e6, 2.6e8].map(page.durationText), ['9 s', '10 min', '2 h', '3 days'])
})

t.test('versions say what is known of a member', async (t) => {
  const build = { version: '0.2.0', commit: '0123abcd-dirty' }
  for (const [member, text] of [
    [{ program: 'quorate', build, version: '3.7.1' }, 'quorate 0.2.0 (0123abcd-dirty)'],
    [{ program: 'quorate', version: '3.7.1' }, 'quorate (older release)'],
    [{ program: 'etcd', version: '3.5.30' }, 'etcd 3.5.30'],
    [{ version: '3.5.30' }, '3.5.30'],
    [{ program: 'etcd' }, ''],
  ] as const) {
    t.same([page.versionText(member), command.versionText(member)], [text, text])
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
      pageKeys.keyText(key) === commandKeys.keyText(bytes) && pageKeys.valueText(key) === commandKeys.valueText(bytes)
    return !isSame || [pageKeys.keyText(key), pageKeys.urlText(key)].some((text) => pageKeys.parseKey(text) !== key)
  })
  t.same(wrong, [])
})
