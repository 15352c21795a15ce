// Sends mutated requests to all paths below `/raft`, and garbage on the streams that the member reads. It must neither
// crash nor leak, and its other links must keep working.

import t from 'tap'
import { hexId, index, memberId } from '../../base/index.ts'
import { seededRandom, until } from '#support/base.ts'
import { raftpb } from '../../proto/index.ts'
import { connected, entries, message, snapshotMessage } from '#support/net/peer.ts'
import { writeLengthPrefixed } from './stream-codecs.ts'
import { FakeEtcd, startSwitched } from '#support/net/rafthttp.ts'

const { MessageType } = raftpb
const ROUNDS = Number(process.env['FUZZ_ROUNDS'] ?? 200)
/** Some of these are rare, so the test goes on after `ROUNDS` until it has seen each. */
const STATUSES = [204, 400, 404, 405, 412, 500]
const PATHS = ['/raft', '/raft/snapshot', '/raft/stream/message/2', '/raft/stream/msgapp/2', '/raft/probing', '/raft/x']
const NAMES = [
  'X-Server-From',
  'X-Server-Version',
  'X-Min-Cluster-Version',
  'X-Etcd-Cluster-ID',
  'X-Raft-To',
  'X-PeerURLs',
]
const VALUES = ['', '0', 'ffffffffffffffff', 'fffffffffffffffff', '3.7.1', '9.9.9', 'c1', ',', 'unix://nowhere:1', 'ü']

t.test('survives mutated requests and streams', async (t) => {
  const random = seededRandom()
  const [member, friend, etcd] = [await startSwitched(1), await startSwitched(3), await FakeEtcd.start(2)]
  t.teardown(() => Promise.all([member.close(), friend.close(), etcd.close()]))
  member.network.setPeers(
    [
      { id: friend.id, urls: [friend.url] },
      { id: etcd.id, urls: [etcd.url] },
    ],
    [memberId(5n)],
  )
  friend.network.setPeers([{ id: member.id, urls: [member.url] }], [])
  await connected(member, friend)
  const since = friend.network.activeSinceMs(member.id)
  let begun = 0
  let ended = 0
  member.receiver.receipt = async () => {
    begun++
    return {
      write: async () => undefined,
      finish: async () => void ended++,
      abort: async () => void ended++,
    }
  }
  const { pick } = random
  const mutated = (bytes: Buffer): Buffer => {
    for (let k = random.below(4); k > 0 && bytes.length > 0; k--) bytes[random.below(bytes.length)] = random.below(256)
    return random.below(4) === 0 ? bytes.subarray(0, random.below(bytes.length + 1)) : bytes
  }
  const bodyFor = (path: string): Buffer => {
    const list = entries(1, random.below(3), random.below(200))
    const posted = message(random.below(25), etcd.id, member, { index: index(random.below(9)), entries: list })
    if (path !== '/raft/snapshot') return mutated(Buffer.from(raftpb.MessageCodec.encode(posted)))
    const parts: Uint8Array[] = []
    writeLengthPrefixed(random.below(5) === 0 ? posted : snapshotMessage(etcd.id, member), parts)
    return mutated(Buffer.concat([...parts, Buffer.alloc(random.below(9000))]))
  }

  const statuses = new Map<number, number>()
  const hasSeenAll = (): boolean => begun > 0 && STATUSES.every((status) => statuses.has(status))
  let rounds = 0
  for (; rounds < ROUNDS || (!hasSeenAll() && rounds < 20 * ROUNDS); rounds++) {
    const path = pick(PATHS)
    const headers = random.below(3) === 0 ? { [pick(NAMES)]: pick(VALUES) } : {}
    const asked = etcd.ask(member, pick(['GET', 'POST', 'POST']), path, headers, bodyFor(path))
    const status = await asked.then(
      (reply) => reply.status,
      () => 0,
    )
    statuses.set(status, (statuses.get(status) ?? 0) + 1)
    etcd.babble(pick(['message', 'msgapp']), mutated(bodyFor('/raft/snapshot')))
    friend.network.send([message(MessageType.MsgHeartbeat, friend, member, { commit: index(rounds) })])
  }
  const fromFriend = () => member.receiver.messages.filter(({ from }) => from === friend.id)
  await until(() => fromFriend().length === rounds)
  t.equal(friend.network.activeSinceMs(member.id), since, 'the other link is undisturbed')
  t.ok(
    member.receiver.messages.every(({ to, type }) => to === member.id && type !== MessageType.MsgHup && type < 19),
    'only what members send was handed on',
  )
  t.notOk(statuses.has(403), 'never sent')
  t.notOk(statuses.has(410), `${hexId(etcd.id)} was not removed`)
  t.ok(hasSeenAll(), JSON.stringify([...statuses]))
  await until(() => begun === ended)
  await until(() => etcd.isHeard('message') && etcd.isHeard('msgapp'))
})
