import { isIP } from 'node:net'
import t from 'tap'
import { ipBytes, sameIp } from './host-port.js'
import { seededRandom } from '#support/base.js'

t.test('compares addresses by their bytes', async (t) => {
  for (const [a, b, same] of [
    ['127.0.0.1', '127.0.0.1', true],
    ['127.0.0.1', '127.0.0.2', false],
    ['::1', '0:0:0:0:0:0:0:1', true],
    ['FE80::1:0', 'fe80:0:0:0:0:0:1:0', true],
    ['::', '0:0:0:0:0:0:0:0', true],
    ['1::', '1:0:0:0:0:0:0:0', true],
    ['::ffff:1.2.3.4', '::ffff:102:304', true],
    ['localhost', 'localhost', false],
    ['fe80::1%eth0', 'fe80::1', false],
  ] as const) {
    t.equal(sameIp(a, b), same, `${a} ${b}`)
  }
  t.same([...(ipBytes('10.0.255.1') ?? [])], [10, 0, 255, 1])
})

t.test('accepts the same addresses as Node.js', async (t) => {
  const { below } = seededRandom()
  const parts = [':', ':', '::', '0', '1', 'fFfF', '1:2:3:', '1.2.3.4', '01.2.3.4', '.', '256', 'g']
  for (let round = 0; round < 20_000; round++) {
    const text = Array.from({ length: below(8) }, () => parts[below(parts.length)]!).join('')
    if ((ipBytes(text)?.length ?? 0) !== (isIP(text) === 6 ? 16 : isIP(text))) t.fail(text)
  }
})
