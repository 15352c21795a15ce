import { isIP } from 'node:net'
import t from 'tap'
import { ipBytes, networkContains, parseNetwork, sameIp } from './host-port.ts'
import { seededRandom } from '#support/base.ts'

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

const has = (text: string, address: string): boolean | string => {
  const network = parseNetwork(text)
  return network.ok ? networkContains(network.value, address) : network.error
}

t.test('every spelling of an address or network matches', async (t) => {
  for (const [text, inside, outside] of [
    ['127.0.0.0/8', '127.9.9.9', '128.0.0.1'],
    ['10.1.2.3/23', '10.1.3.255', '10.1.4.0'],
    ['10.0.0.0/8', '::ffff:10.0.0.1', '::10.0.0.1'],
    ['::ffff:10.0.0.0/104', '10.0.0.1', '11.0.0.1'],
    ['::ffff:a00:1', '10.0.0.1', '10.0.0.2'],
    ['0.0.0.0/0', '1.2.3.4', '::1'],
    ['::/0', '::1', '1.2.3.4'],
    ['[0:0::1]', '::1', '@'],
    ['FE80::/10', 'febf::1%eth0', 'fec0::1'],
  ] as const)
    t.same([has(text, inside), has(text, outside)], [true, false], text)
})

t.test('a network contains the addresses that differ only after its bits', async (t) => {
  const random = seededRandom()
  const wrong: string[] = []
  for (let i = 0; i < 2000; i++) {
    const bytes = Buffer.from(random.bytes(random.pick([4, 16])))
    const text = (): string => (bytes.length === 4 ? bytes.join('.') : bytes.toString('hex').match(/.{4}/g)!.join(':'))
    const [bits, flipped] = [random.below(8 * bytes.length + 1), random.below(8 * bytes.length)]
    const network = `${text()}/${bits}`
    bytes[flipped >> 3]! ^= 0x80 >> (flipped & 7)
    if (has(network, text()) !== flipped >= bits) wrong.push(`${network} ${text()}`)
    const at = random.below(network.length)
    const broken =
      network.slice(0, at) + random.pick([':', '.', '/', '%', '[', '\n', '999', '']) + network.slice(at + 1)
    const read = parseNetwork(broken)
    if (read.ok && (read.value.bytes.length !== 16 || !(read.value.bits <= 128))) wrong.push(broken)
  }
  t.same(wrong, [])
})
