import t from 'tap'
import { PEER_LIMITS } from './limits.ts'
import { Routes } from './routes.ts'

const CALLBACK = { url: 'callback', isDetour: true, connect: () => undefined as never }

function make(listed: string[], others: string[] = []) {
  const world = { responding: new Set<string>(), probed: [] as string[], callsBack: true, nowMs: 0 }
  const routes = new Routes(
    {
      otherUrls: () => others,
      callback: () => (world.callsBack ? CALLBACK : undefined),
      probe: async (url) => (world.probed.push(url) > 0 && world.responding.has(url) ? undefined : 'silent'),
      onDetour: () => undefined,
    },
    listed,
  )
  const wait = async (probes: number): Promise<void> => {
    for (let i = 0; i < 2 * probes; i++) {
      routes.check((world.nowMs += PEER_LIMITS.probeMs / 2))
      await new Promise(setImmediate)
    }
  }
  const fail = (pos = 0): void => routes.onFailed(routes.current[pos]!, { text: 'refused' })
  return { routes, world, wait, fail, urls: () => routes.current.map(({ url }) => url) }
}

t.test('nothing is probed while a listed URL may work', async (t) => {
  const { world, wait, fail, urls, routes } = make(['a', 'b'], ['c'])
  await wait(3)
  fail()
  await wait(3)
  t.same([urls(), world.probed, routes.failure], [['a', 'b'], [], ''])
  routes.onResponded(routes.current[1]!)
  fail(1)
  t.same(urls(), ['a', 'b'], 'a response cancels earlier failures')
  fail()
  t.same(urls(), ['callback'])
})

t.test('a detour gives way to better routes, which are probed in turn', async (t) => {
  const { world, wait, fail, urls } = make(['a'], ['a', 'c', 'http://localhost:2380'])
  fail()
  await wait(4)
  t.same(world.probed, ['a', 'c', 'a', 'c'])
  world.responding.add('c')
  await wait(2)
  t.same(urls(), ['c'])
  world.responding.add('a')
  await wait(1)
  t.same(urls(), ['a'])
  world.probed.length = 0
  await wait(3)
  t.same(world.probed, [])
})

t.test('another URL is used only after it has responded, and left when it fails', async (t) => {
  const { world, wait, fail, urls } = make(['a'], ['c'])
  world.callsBack = false
  fail()
  await wait(2)
  t.same(urls(), ['a'])
  world.responding.add('c')
  await wait(1)
  t.same(urls(), ['c'])
  fail()
  t.same(urls(), ['a'])
})

t.test('a detour outlasts a new list until that responds', async (t) => {
  const { routes, world, wait, fail, urls } = make(['a'])
  fail()
  routes.setUrls(['b'])
  await wait(1)
  t.same([urls(), routes.failure], [['callback'], 'silent'])
  world.responding.add('b')
  await wait(1)
  t.same([urls(), routes.failure], [['b'], ''])
})
