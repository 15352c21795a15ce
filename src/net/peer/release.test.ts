// The refusal of members whose release is too old. test/integration/upgrade/older-members.test.ts has a real one.
import t from 'tap'
import { seededRandom, until } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { type TestMember, connected, join, message, startMember } from '#support/net/peer.ts'
import { messageOf, quoratepeer, raftpb } from '../../proto/index.ts'
import { PeerContext } from './context.ts'
import { GrpcPeerNetwork } from './network.ts'
import { OLDER_RELEASE_TEXT, OLDEST_PEER_RELEASE, isFromOlderRelease, isOlderRelease } from './release.ts'

const MIB = 1024 * 1024
const REFUSED = 'refused a member of an older release'
const IGNORED = 'request sent was ignored by remote peer due to server version incompatibility'

/** Starts member 2 with `fields` in its hellos. */
const startSending = (fields: Partial<quoratepeer.Hello>): Promise<TestMember> =>
  startMember(2, {
    create: (options) => {
      const context = new PeerContext(options)
      const hello = context.hello.bind(context)
      context.hello = (...args) => Object.assign(hello(...args), fields)
      return new GrpcPeerNetwork(context)
    },
  })

t.test('a hello without a release passes only with the frame size of 0.11.0', async (t) => {
  const isOlder = (release: string, maxFrameBytes: number): boolean =>
    isFromOlderRelease(messageOf(quoratepeer.Hello, { release, maxFrameBytes }))
  t.same(
    [0, 16 * MIB, 255 * MIB, 512 * MIB].map((bytes) => isOlder('', bytes)),
    [true, true, false, true],
  )
  for (const release of [OLDEST_PEER_RELEASE, '0.100.0', '1.0.0-rc.1', 'unknown']) t.notOk(isOlder(release, 0), release)
  for (const release of ['0.9.0', '0.10.7']) t.ok(isOlder(release, 255 * MIB), release)
})

t.test('releases are ordered by their numbers, not their text', async (t) => {
  const random = seededRandom(1)
  const [, oldestMinor] = OLDEST_PEER_RELEASE.split('.').map(Number)
  for (let i = 0; i < 200; i++) {
    const [major, minor, patch] = [random.below(2), random.below(120), random.below(20)]
    t.equal(isOlderRelease(`${major}.${minor}.${patch}`), major === 0 && minor < oldestMinor!)
  }
})

t.test('an older member is told the remedy, and gets no messages and no snapshot', async (t) => {
  const [a, b] = [await startMember(1), await startSending({ release: '0.9.0' })]
  t.teardown(() => Promise.all([a.close(), b.close()]))
  // Our lanes open first, as they do to a release whose response does not name it.
  a.network.setPeers([{ id: b.id, urls: [b.url] }], [])
  await until(() => b.log.count(IGNORED) > 0)
  matches(t, b.log.lines.find(({ message }) => message === IGNORED)!.fields, { error: OLDER_RELEASE_TEXT })
  matches(t, a.log.lines.find(({ message }) => message === REFUSED)!.fields, {
    'remote-peer-release': '0.9.0',
    remedy: OLDER_RELEASE_TEXT,
  })
  matches(t, a.network.linkInspector!.links(), [{ works: false, isOlder: true, dialError: OLDER_RELEASE_TEXT }])
  t.equal(a.network.activeSinceMs(b.id), undefined)
  async function* nothing(): AsyncGenerator<Uint8Array> {}
  const snapshot = message(raftpb.MessageType.MsgSnap, a, b)
  t.equal(await a.network.sendSnapshot(snapshot, nothing(), new AbortController().signal), false)
  t.equal(a.log.count('sending database snapshot'), 0)
  t.equal(a.log.count(REFUSED), 1)
})

t.test('a member of 0.11.0 is accepted', async (t) => {
  const [a, b] = [await startMember(1), await startSending({ release: '' })]
  t.teardown(() => Promise.all([a.close(), b.close()]))
  join(a, b)
  await connected(a, b)
  t.equal(a.log.count(REFUSED), 0)
})
