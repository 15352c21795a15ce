import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { isLowerVersion, isVersion, minorOf, parseVersion, shortVersion, versionAbove } from './version.ts'

t.test('reads the numbers of a version, whatever follows them', async (t) => {
  for (const [text, major, minor, patch, isWhole] of [
    ['3.7.1', 3, 7, 1, true],
    ['3.6.0-rc.5+a.7', 3, 6, 0, true],
    ['3.7', 3, 7, 0, false],
    ['v22.12.3', 22, 12, 3, false],
    ['not_decided', 0, 0, 0, false],
    ['', 0, 0, 0, false],
  ] as const) {
    t.strictSame(parseVersion(text), { major, minor, patch }, text)
    t.equal(isVersion(text), isWhole, text)
  }
  t.strictSame(
    [shortVersion, minorOf, versionAbove].map((form) => form('3.9.4-rc.1')),
    ['3.9', '3.9.0', '3.10.0'],
  )
})

t.test('compares major and minor as numbers, and ignores the patch', async (t) => {
  const { fraction } = seededRandom()
  const version = () => [3, 13, 30].map((limit) => Math.floor(fraction() * limit)) as [number, number, number]
  const wrong = Array.from({ length: 2000 }, () => [version(), version()] as const).filter(
    ([a, b]) => isLowerVersion(a.join('.'), b.join('.')) !== a[0] * 100 + a[1] < b[0] * 100 + b[1],
  )
  t.strictSame(wrong, [])
  t.ok(isLowerVersion('0.9.0', '0.11.0'))
  t.ok(isLowerVersion('unknown', '0.1.0'))
})
