import t from 'tap'
import { forSeeds, seedsToRun } from '#support/base.ts'
import { throws } from '#support/match.ts'
import { OptionRefused } from '../embed/api.ts'
import { clientUrlOf, peerUrlOf, topologyOf } from './topology.ts'

const secret = 's'.repeat(32)

t.test('an address is found in peers however it is written', async (t) => {
  for (const [address, listed, name, peerUrl] of [
    ['Web-0.web', 'web-0.web:2379', 'web-0.web', 'https://web-0.web:2380'],
    ['10.0.0.1:4000\n', ' 10.0.0.1:4000', '10.0.0.1:4000', 'https://10.0.0.1:4001'],
    ['fd00:0::1', '[fd00::1]', 'fd00::1', 'https://[fd00::1]:2380'],
    ['[::1]:4000', '[0::1]:4000', '[::1]:4000', 'https://[::1]:4001'],
    ['app_1', 'app_1', 'app_1', 'https://app_1:2380'],
  ] as const) {
    const { own } = topologyOf({ address, peers: `a,${listed},b,`, secret })
    t.same([own!.name, peerUrlOf(own!)], [name, peerUrl])
  }
})

t.test('without an address there is no member, and without peers it is alone on loopback', async (t) => {
  for (const address of [undefined, '']) t.equal(topologyOf({ address, peers: ['a'], secret }).own, undefined)
  const single = topologyOf({ address: 'web-0:4000' })
  t.same(single.peers.map(clientUrlOf), ['https://127.0.0.1:4000'])
  t.not(single.secrets[0], topologyOf({}).secrets[0], 'its secret is random')
})

t.test('secrets may come from a variable or a file', async (t) => {
  const other = 'o'.repeat(32)
  for (const given of [`${secret}, ${other}\n`, [secret, other, undefined as never, '']])
    t.same(topologyOf({ peers: 'a', secret: given }).secrets, [secret, other])
})

t.test('each mistake has one clear error, which shows no secret', async (t) => {
  for (const [options, message] of [
    [{ address: 'c', peers: ['a', 'b'], secret }, /^address: c is not in peers \(a, b\); add it/],
    [{ address: 'a:4000', peers: ['a'], secret }, /^address: a:4000 is not in peers/],
    [{ peers: ['a'] }, /^secret: all instances need the same one; make one with: node -p /],
    [{ peers: ['a'], secret: ' \n' }, /^secret: all instances need/],
    [
      { peers: ['a'], secret: [secret, 'hunter2'] },
      /^secret: shorter than 32 characters; make one with: [^2]*32[^2]*$/,
    ],
    [{ peers: '', secret }, /^peers: the list is empty/],
    [{ peers: ['a', undefined as never], secret }, /^peers: entry 2 is empty$/],
    [{ peers: 'a,,c', secret }, /^peers: entry 2 is empty$/],
    [{ peers: ['a', 'A:2379'], secret }, /^peers: a is listed twice$/],
    [{ peers: ['a', 'a:2380'], secret }, /^peers: a and a:2380 overlap/],
    [{ peers: ['https://a:2379'], secret }, /^peers: "https:\/\/a:2379" is not a host or host:port/],
    [{ peers: ['a:65535'], secret }, /is not a host/],
    [{ peers: ['a=b'], secret }, /is not a host/],
    [{ address: '0.0.0.0', peers: ['a'], secret }, /^address: the other instances cannot reach 0.0.0.0/],
  ] as const)
    throws(t, () => topologyOf(options), { name: 'OptionRefused', message })
  throws(t, () => topologyOf({ peers: [1 as never] }), { name: 'TypeError' })
})

t.test('any text is refused, or gives URLs and a name that stand for the same address', async (t) => {
  const parts = ['a', 'B', '-', '_', '.', ':', '::', '[', ']', '0', '1', '127.0.0.1', ':4000', '%', '/', '@', ' ', 'é']
  let accepted = 0
  await forSeeds(seedsToRun(3000), (random) => {
    const address = Array.from({ length: 1 + random.below(5) }, () => random.pick(parts)).join('')
    let own
    try {
      own = topologyOf({ address, peers: [address], secret }).own!
    } catch (error) {
      if (error instanceof OptionRefused) return
      throw error
    }
    accepted++
    const again = topologyOf({ address: own.name, peers: [peerUrlOf({ ...own, port: own.port - 1 }).slice(8)], secret })
    if (again.own!.name !== own.name || /[=,/@\s]/.test(own.name)) throw new Error(`${address} became ${own.name}`)
  })
  t.ok(accepted > 0)
})
