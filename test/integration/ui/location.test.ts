// The addresses of the status page.
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { type PageAddress, VIEWS, toUrlFragment, parseAddress } from '#src/api/ui/location.ts'
import { seededRandom } from '#support/base.ts'
import { matches } from '#support/match.ts'

const random = seededRandom()
const WORDS = [
  '&',
  '=',
  '?',
  '#',
  '%',
  '%41',
  '+',
  ' ',
  '/',
  '\n',
  '\0',
  '\xff',
  '7',
  'key',
  'revision=',
  'prefix=',
  'space',
]
const text = (): string => Array.from({ length: random.below(8) }, () => WORDS[random.below(WORDS.length)]).join('')

t.test('malformed parts of an address have their defaults', async (t) => {
  matches(t, parseAddress(''), { view: 'cluster' })
  matches(t, parseAddress('#members-title'), { view: 'cluster' })
  matches(t, parseAddress('#keys'), { view: 'keys', prefix: '' })
  matches(t, parseAddress('#keys?prefix=/a/&key=/a/%FF=b'), { view: 'keys', prefix: '/a/', key: '/a/\xff=b' })
  for (const revision of ['-1', '1e3', '1.5', 'x', '', '9'.repeat(20)])
    matches(t, parseAddress(`#keys?key=a&revision=${revision}`), { key: 'a', revision: 0 }, revision)
})

t.test('every address survives a URL, and every fragment is an address', async (t) => {
  for (let i = 0; i < 2000; i++) {
    const address: PageAddress = {
      view: VIEWS[random.below(3)]!,
      deleted: random.below(2) === 1,
      prefix: text(),
      search: text(),
      from: text(),
      key: text(),
      revision: random.below(3) * 2 ** 40,
      against: random.below(3),
    }
    for (const one of [address, parseAddress(`#${text()}${text()}`)]) {
      const back = parseAddress(new URL(`http://member/ui${toUrlFragment(one)}`).hash)
      if (!isDeepStrictEqual(back, one)) return void t.strictSame(back, one)
    }
  }
  t.pass('2,000 of each')
})
