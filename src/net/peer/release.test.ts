// The refusal of members whose release is too old. test/integration/upgrade/older-members.test.ts has a real one.
import t from 'tap'
import { seededRandom, until } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { type TestMember, connected, join, message, startMember } from '#support/net/peer.ts'
import { type quoratepeer, raftpb } from '../../proto/index.ts'
import { PeerContext } from './context.ts'
import { GrpcPeerNetwork } from './network.ts'
import { OLDER_RELEASE_TEXT, OLDEST_PEER_RELEASE, isOlderRelease } from './release.ts'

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

t.test('a release without a name is older, and an unbundled build is not', async (t) => {
  for (const release of ['', '0.9.0', '0.11.7']) t.ok(isOlderRelease(release), release)
  for (const release of [OLDEST_PEER_RELEASE, '0.100.0', '1.0.0-rc.1', 'unknown'])
    t.notOk(isOlderRelease(release), release)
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
  const [a, b] = [await startMember(1), await startSending({ release: '' })]
  t.teardown(() => Promise.all([a.close(), b.close()]))
  // Only the hellos of this member are old, so our lanes open first, and its hello has to close them.
  a.network.setPeers([{ id: b.id, urls: [b.url] }], [])
  await until(() => b.log.count(IGNORED) > 0)
  matches(t, b.log.lines.find(({ message }) => message === IGNORED)!.fields, { error: OLDER_RELEASE_TEXT })
  matches(t, a.log.lines.find(({ message }) => message === REFUSED)!.fields, {
    'remote-peer-release': `before ${OLDEST_PEER_RELEASE}`,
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

t.test('a member of the release before is accepted', async (t) => {
  const [a, b] = [await startMember(1), await startSending({ release: OLDEST_PEER_RELEASE })]
  t.teardown(() => Promise.all([a.close(), b.close()]))
  join(a, b)
  await connected(a, b)
  t.equal(a.log.count(REFUSED), 0)
})
