import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { parseProxyRegistration } from './registry.ts'

const VALUE = '{"Op":0,"Addr":"a:1","Metadata":"{\\"name\\":\\"n\\"}"}'

t.test('a value is a whole registration or none', async (t) => {
  matches(t, parseProxyRegistration(Buffer.from(VALUE)), { name: 'n', clientUrls: ['a:1'] })
  for (const text of ['', 'null', '[]', '{"Addr":"a","Metadata":null}', VALUE.replace('"a:1"', '1')])
    t.equal(parseProxyRegistration(Buffer.from(text)), undefined)
  const { below } = seededRandom()
  const members = Array.from({ length: 1000 }, () =>
    parseProxyRegistration(Buffer.from(VALUE).map((byte) => (below(50) === 0 ? below(256) : byte))),
  )
  t.ok(
    members.every(
      (member) => member === undefined || [member.name, ...member.clientUrls].every((text) => typeof text === 'string'),
    ),
  )
})
