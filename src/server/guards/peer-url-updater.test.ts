import t from 'tap'
import { UNKNOWN_PLATFORM, loadConfig } from '../config/index.ts'
import { Code, type Status, noEventHistory } from '../../env/index.ts'
import { HandClock } from '#support/env.ts'
import type { LinkReport, PeerUrlOccupant } from '../../net/index.ts'
import {
  type PeerUrlObservations,
  PeerUrlUpdater,
  URL_UPDATE_DELAY_MS,
  decidePeerUrlUpdate,
  startPeerUrlUpdater,
} from './peer-url-updater.ts'

const [OLD, NEW, ASIDE] = ['http://old:2380', 'http://new:2380', 'http://new:02380']
const LOCAL = 'https://127.0.0.1:2380'
const link = (dialedAt: string | undefined, isEtcd = false): LinkReport => ({
  id: 2n as never,
  isEtcd,
  works: true,
  dialError: '',
  detour: '',
  dialedAt,
  isDuplicate: false,
})

t.test('decides by who is reached where', async (t) => {
  const moved: PeerUrlObservations = {
    listed: [OLD],
    advertised: [NEW],
    taken: [],
    atListed: ['nobody'],
    atAdvertised: ['self'],
    links: [link(NEW)],
  }
  const cases: readonly (readonly [string, Partial<PeerUrlObservations>, string])[] = [
    ['it has moved', {}, NEW],
    ['it is alone', { links: [] }, NEW],
    ['beside etcd', { links: [link(undefined, true)] }, NEW],
    ['only the others reach the new URL', { atAdvertised: ['nobody'] }, NEW],
    ['another member has its old address', { atListed: ['member'] }, NEW],
    ['its original runs', { atListed: ['twin'] }, 'refuse'],
    ['its original may run etcd', { atListed: ['etcd'] }, 'wait'],
    [
      'only another member reaches its original',
      { links: [link(undefined, true), { ...link(undefined), works: false, isDuplicate: true }] },
      'wait',
    ],
    ['a proxy leads to it', { atListed: ['self'] }, 'keep'],
    ['it began alone on loopback', { listed: [LOCAL], atListed: ['self'] }, NEW],
    ['the others reach it on loopback', { listed: [LOCAL], atListed: ['self'], links: [link(LOCAL)] }, 'keep'],
    ['it stays on loopback', { listed: [LOCAL], advertised: ['http://localhost:1'], atListed: ['self'] }, 'keep'],
    ['NAT lets one member through', { links: [link(NEW), link(OLD)] }, 'keep'],
    ['etcd or an older release reaches it', { links: [link(NEW), link('', true)] }, 'keep'],
    ['the others reach neither URL', { links: [link(undefined)] }, 'wait'],
    ['alone, and the new URL is wrong', { links: [], atAdvertised: ['nobody'] }, 'wait'],
    ['the new URL is still listed for another member', { taken: [NEW] }, 'wait'],
    ['members have swapped addresses', { taken: [NEW], atListed: ['member'] }, ASIDE],
    ['the other member has not moved on', { listed: [ASIDE], taken: [NEW], atListed: ['self'] }, 'wait'],
    ['the swap ends', { listed: [ASIDE], atListed: ['self'], links: [link(ASIDE)] }, NEW],
  ]
  for (const [name, facts, expected] of cases) {
    const step = decidePeerUrlUpdate({ ...moved, ...facts })
    t.equal(step.kind === 'update' ? step.urls.join() : step.kind, expected, name)
  }
})

function start(listed = OLD, isCurrent = true) {
  const clock = new HandClock()
  const world = {
    listed,
    isCurrent,
    atOld: 'nobody' as PeerUrlOccupant,
    dialedAt: NEW as string | undefined,
    refusal: undefined as Status | undefined,
    updates: 0,
    steps: [] as string[],
    why: undefined as string | undefined,
  }
  new PeerUrlUpdater({
    advertised: [NEW],
    clock,
    eventHistory: { did: (step) => world.steps.push(step), waits: (_task, why) => (world.why = why) },
    linkInspector: {
      links: () => [link(world.dialedAt)],
      occupantOf: async (url) => (url === NEW ? 'self' : world.atOld),
    },
    entry: () => ({ listed: [world.listed], taken: [], pos: 0 }),
    isCurrent: async () => world.isCurrent,
    update: async ([url]) => {
      world.updates++
      if (world.refusal === undefined) world.listed = url!
      return world.refusal
    },
  }).open()
  const wait = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 1000) {
      await new Promise(setImmediate)
      clock.tick(1000)
    }
    await new Promise(setImmediate)
  }
  return { world, wait, clock }
}

t.test('updates once, after the facts have held without a break', async (t) => {
  const { world, wait, clock } = start()
  await wait(URL_UPDATE_DELAY_MS - 1000)
  world.dialedAt = undefined
  await wait(1000)
  t.match(world.why, /reached neither/)
  world.dialedAt = NEW
  await wait(URL_UPDATE_DELAY_MS - 1000)
  t.equal(world.updates, 0)
  await wait(3000)
  t.same([world.listed, world.steps, world.why], [NEW, ['updated its peer URLs'], undefined])
  world.listed = OLD
  await wait(3 * URL_UPDATE_DELAY_MS)
  t.same([world.updates, clock.timers], [1, 0])
})

t.test('tries again after a refusal', async (t) => {
  const { world, wait } = start()
  world.refusal = { code: Code.unavailable, message: 'timed out' }
  await wait(URL_UPDATE_DELAY_MS + 1000)
  t.same([world.why, world.steps], ['timed out', []])
  world.refusal = undefined
  await wait(2000)
  t.same([world.listed, world.steps.length], [NEW, 1])
})

for (const listed of [OLD, NEW]) {
  t.test(`leaves an operator's change from ${listed} alone`, async (t) => {
    const { world, wait } = start(listed)
    await wait(2000)
    world.listed = 'http://next:2380'
    await wait(3 * URL_UPDATE_DELAY_MS)
    t.same([world.updates, world.steps], [0, []])
  })
}

t.test('checks the list only when it has caught up', async (t) => {
  const { world, wait } = start(NEW, false)
  await wait(2000)
  world.listed = OLD
  await wait(3 * URL_UPDATE_DELAY_MS)
  t.equal(world.updates, 0)
  world.isCurrent = true
  await wait(URL_UPDATE_DELAY_MS + 2000)
  t.equal(world.updates, 1)
})

for (const occupant of ['twin', 'self'] as const) {
  t.test(`never updates after it has found "${occupant}" at the listed URL`, async (t) => {
    const { world, wait } = start(OLD, occupant === 'self')
    world.atOld = occupant
    await wait(2000)
    Object.assign(world, { atOld: 'nobody', isCurrent: true })
    await wait(3 * URL_UPDATE_DELAY_MS)
    t.equal(world.updates, 0)
    t.equal(world.why !== undefined, occupant === 'twin')
  })
}

t.test('acts only with auto, and only for URLs that were given', async (t) => {
  const acts = (...argv: string[]): boolean => {
    const outcome = loadConfig(argv, {}, () => new Uint8Array(), UNKNOWN_PLATFORM)
    if (outcome.kind !== 'run') throw new Error(outcome.stderr)
    const member = { leader: 0n, state: { membership: { members: () => [] } } } as never
    const parts = {
      clock: new HandClock(),
      eventHistory: noEventHistory,
      member,
      network: { linkInspector: {} } as never,
    }
    const keeper = startPeerUrlUpdater(outcome.config, parts)
    keeper?.close()
    return keeper !== undefined
  }
  const given = `--initial-advertise-peer-urls=${NEW}`
  t.ok(acts('--initial-cluster-state=auto', given))
  t.notOk(acts('--initial-cluster-state=auto'))
  t.notOk(acts('--initial-cluster-state=auto', '--listen-peer-urls=http://0.0.0.0:2380'))
  t.notOk(acts('--initial-cluster-state=existing', given))
  t.notOk(acts(given))
})
