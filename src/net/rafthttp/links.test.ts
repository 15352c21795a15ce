// Links between quorate and etcd members, on loopback sockets.

import t, { type Test } from 'tap'
import { until } from '#support/base.ts'
import { hexId, index, memberId, term } from '../../base/index.ts'
import { PeerUnavailable } from '../../env/index.ts'
import { FAR_MS, HandClock } from '#support/env.ts'
import { matches, rejects } from '#support/match.ts'
import { quoratepeer, raftpb } from '../../proto/index.ts'
import { type TestMember, connected, entries, join, message, startMember } from '#support/net/peer.ts'
import { ETCD_LINK_LIMITS } from './limits.ts'
import { FakeEtcd, startSwitched } from '#support/net/rafthttp.ts'

const { MessageType } = raftpb

/** Starts quorate member 1 and etcd member 2, which know each other. */
const startBoth = async (t: Test): Promise<readonly [TestMember, FakeEtcd]> => {
  const [member, etcd] = [await startSwitched(1), await FakeEtcd.start(2)]
  t.teardown(() => Promise.all([member.close(), etcd.close()]))
  member.network.setPeers([{ id: etcd.id, urls: [etcd.url] }], [])
  return [member, etcd]
}

const typesOf = (messages: readonly raftpb.Message[]): number[] => messages.map(({ type }) => type)

t.test('detects an etcd member, and uses its streams', async (t) => {
  const [member, etcd] = await startBoth(t)
  const { network, receiver, metrics, log } = member
  t.notOk(network.isEtcd(etcd.id), 'nothing is known yet')
  await until(() => etcd.isHeard('message') && etcd.isHeard('msgapp'))
  t.ok(network.isEtcd(etcd.id))
  t.ok(network.activeSinceMs(etcd.id) !== undefined)
  t.equal(metrics.of('etcd_network_active_peers', hexId(member.id), hexId(etcd.id)), 1)

  etcd.say('message', message(MessageType.MsgVote, etcd.id, member))
  etcd.say('message', message(MessageType.MsgVote, etcd.id, memberId(9n)))
  etcd.say('message', message(MessageType.MsgVote, memberId(9n), member))
  etcd.say('message', message(MessageType.MsgReadIndex, memberId(9n), member))
  await until(() => receiver.messages.length === 2)
  t.same(typesOf(receiver.messages), [MessageType.MsgVote, MessageType.MsgReadIndex], 'only what is for this member')
  etcd.say('msgapp', message(MessageType.MsgApp, etcd.id, member, { entries: entries(1, 3, 9) }))
  await until(() => receiver.messages.length === 3)
  t.equal(receiver.messages[2]!.entries.length, 3)

  network.send([message(MessageType.MsgHeartbeat, member, etcd.id), message(MessageType.MsgApp, member, etcd.id)])
  await until(() => etcd.received.length === 2)
  t.ok(etcd.paths.includes('/raft'), 'posts go to a member that reads no stream')
  await etcd.listen(member, 'message')
  await etcd.listen(member, 'msgapp')
  const posts = etcd.paths.filter((path) => path === '/raft').length
  const list = Array.from({ length: 500 }, (_, i) =>
    message(MessageType.MsgApp, member, etcd.id, { index: index(i), logTerm: term(7), entries: entries(i + 1, 1, 99) }),
  )
  network.send([...list, message(MessageType.MsgHeartbeat, member, etcd.id)])
  await until(() => etcd.received.length === 503)
  const appends = etcd.received.slice(2).filter(({ type }) => type === MessageType.MsgApp)
  t.same(
    appends.map(({ entries: [entry] }) => entry?.index),
    list.map((_, i) => i + 1),
    'in order',
  )
  t.equal(etcd.paths.filter((path) => path === '/raft').length, posts, 'no more posts')
  t.equal(log.count('peer became active'), 1)
})

t.test(
  'a post shows the protocol of its sender before any stream does, so a proposal in return is not lost',
  async (t) => {
    const [member, etcd] = await startBoth(t)
    const heartbeat = raftpb.MessageCodec.encode(message(MessageType.MsgHeartbeat, etcd.id, member))
    t.equal((await etcd.ask(member, 'POST', '/raft', {}, heartbeat)).status, 204)
    member.network.send([message(MessageType.MsgProp, member, etcd.id, { term: term(0), entries: entries(0, 1, 3) })])
    await until(() => etcd.received.length > 0)
    t.same(typesOf(etcd.received), [MessageType.MsgProp])
  },
)

t.test('a member that changes its protocol in place is followed, in both directions', async (t) => {
  const clock = new HandClock({ turns: 'process' })
  const options = { clock, dialTimeoutMs: FAR_MS, readTimeoutMs: FAR_MS }
  const [member, other] = [await startSwitched(1, options), await FakeEtcd.start(2)]
  const passing = (condition: () => boolean): Promise<void> => until(() => (clock.tick(20), condition()))
  t.teardown(() => member.close())
  const { port, id, url } = other
  const { network, receiver } = member
  network.setPeers([{ id, urls: [url] }], [])
  await passing(() => other.isHeard('message'))
  await other.close()
  await passing(() => network.activeSinceMs(id) === undefined)

  const quorate = await startSwitched(2, { port })
  quorate.network.setPeers([{ id: member.id, urls: [member.url] }], [])
  await passing(() => network.activeSinceMs(id) !== undefined && quorate.network.activeSinceMs(member.id) !== undefined)
  t.notOk(network.isEtcd(id))
  t.notOk(quorate.network.isEtcd(member.id))
  quorate.network.send([message(MessageType.MsgVote, quorate, member)])
  network.send([message(MessageType.MsgVoteResp, member, quorate)])
  await passing(() => receiver.messages.length === 1 && quorate.receiver.messages.length === 1)
  await quorate.close()

  const again = await FakeEtcd.start(2, port)
  t.teardown(() => again.close())
  await passing(() => again.isHeard('message') && again.isHeard('msgapp'))
  t.ok(network.isEtcd(id))
  const since = network.activeSinceMs(id)
  clock.tick(2 * ETCD_LINK_LIMITS.trialMs)
  again.say('message', message(MessageType.MsgVote, id, member))
  await until(() => receiver.messages.length === 2)
  t.equal(network.activeSinceMs(id), since, 'and stays')
})

t.test('quorate members keep their own protocol, also with one that answers etcd’s with a plain 404', async (t) => {
  const clock = new HandClock({ turns: 'process' })
  const members = [
    await startSwitched(1, { clock }),
    await startSwitched(2, { clock }),
    await startMember(3, { clock }),
  ]
  t.teardown(() => Promise.all(members.map((member) => member.close())))
  join(...members)
  const established = 'established TCP streaming connection with remote peer'
  await until(() => members.every(({ log }) => log.count(established) === 4))
  clock.tick(2 * ETCD_LINK_LIMITS.trialMs)
  // These dials get their responses after any trial of etcd's protocol.
  for (const { network } of members) for (const { url } of members) await network.linkInspector!.occupantOf(url)
  for (const { network, log } of members) {
    t.notOk(members.some(({ id }) => network.isEtcd(id)))
    t.equal(log.count(established), 4)
  }
})

t.test('refuses as etcd does', async (t) => {
  const [member, etcd] = await startBoth(t)
  const stranger = await FakeEtcd.start(9)
  t.teardown(() => stranger.close())
  member.network.setPeers([{ id: etcd.id, urls: [etcd.url] }], [memberId(5n)])
  const stream = '/raft/stream/message/2'
  for (const [method, path, headers, status, text] of [
    ['POST', stream, {}, 405, 'Method Not Allowed'],
    ['GET', '/raft', {}, 405, 'Method Not Allowed'],
    ['GET', '/raft/snapshot', {}, 405, 'Method Not Allowed'],
    ['GET', '/raft/other', {}, 404, '404 page not found'],
    ['GET', stream, { 'X-Server-Version': '' }, 412, 'incompatible version'],
    ['GET', stream, { 'X-Min-Cluster-Version': '3.8.0' }, 412, 'incompatible version'],
    ['GET', stream, { 'X-Server-Version': 'x' }, 412, 'incompatible version'],
    ['GET', stream, { 'X-Etcd-Cluster-ID': 'c2' }, 412, 'cluster ID mismatch'],
    ['POST', '/raft', { 'X-Etcd-Cluster-ID': '' }, 412, 'cluster ID mismatch'],
    ['POST', '/raft/snapshot', { 'X-Etcd-Cluster-ID': 'c2' }, 412, 'cluster ID mismatch'],
    ['GET', '/raft/stream/other/2', {}, 404, 'invalid path'],
    ['GET', '/raft/stream/message/x', {}, 404, 'invalid from'],
    ['GET', '/raft/stream/message/5', {}, 410, 'removed member'],
    ['GET', '/raft/stream/message/9', {}, 404, 'error sender not found'],
    ['GET', stream, { 'X-Raft-To': '7' }, 412, 'to field mismatch'],
    ['POST', '/raft', {}, 500, 'error processing raft message'],
    ['POST', '/raft/snapshot', {}, 400, 'failed to decode raft message (unexpected EOF)'],
  ] as const) {
    const reply = await etcd.ask(member, method, path, headers)
    t.same([reply.status, reply.text], [status, `${text}\n`], `${method} ${path} ${JSON.stringify(headers)}`)
    if (status === 405) t.equal(reply.headers.allow, method === 'GET' ? 'POST' : 'GET')
  }
  const probe = await etcd.ask(member, 'GET', '/raft/probing', { 'X-Etcd-Cluster-ID': '' })
  matches(t, JSON.parse(probe.text), { OK: true, Now: /^\d{4}-\d\d-\d\dT/ })

  const garbage = await etcd.ask(member, 'POST', '/raft', {}, Buffer.from('garbage'))
  t.same([garbage.status, garbage.text], [400, 'error unmarshalling raft message\n'])
  const removed = raftpb.MessageCodec.encode(message(MessageType.MsgVote, memberId(5n), member))
  t.equal((await etcd.ask(member, 'POST', '/raft', {}, removed)).status, 500, 'never 403, which ends the sender')
  t.same(member.receiver.messages, [])
})

t.test('responds to unlisted members, by posts', async (t) => {
  const [member, stranger] = [await startSwitched(1), await FakeEtcd.start(9)]
  t.teardown(() => Promise.all([member.close(), stranger.close()]))
  member.network.send([message(MessageType.MsgVoteResp, member, stranger.id)])
  const vote = raftpb.MessageCodec.encode(message(MessageType.MsgVote, stranger.id, member))
  t.equal((await stranger.ask(member, 'POST', '/raft', {}, vote)).status, 204)
  t.equal(member.receiver.messages.length, 1, 'consensus had it before the response')
  member.network.send([message(MessageType.MsgVoteResp, member, stranger.id)])
  await until(() => stranger.received.length === 1)
  t.same(stranger.paths, ['/raft'], 'without streams')

  member.network.setPeers([{ id: stranger.id, urls: [stranger.url] }], [])
  await until(() => stranger.isHeard('message') && stranger.isHeard('msgapp'))
  t.ok(member.network.isEtcd(stranger.id), 'a member from now on')
})

t.test('drops proposals that are bound to a term, which etcd would propose in any other', async (t) => {
  const [member, etcd] = await startBoth(t)
  await until(() => member.network.isEtcd(etcd.id))
  const propose = (fields: Partial<raftpb.Message>): raftpb.Message =>
    message(MessageType.MsgProp, member, etcd.id, { term: term(0), entries: entries(0, 1, 3), ...fields })
  member.network.send([propose({ logTerm: term(7) }), propose({})])
  await until(() => etcd.received.length > 0)
  member.network.send([message(MessageType.MsgHeartbeat, member, etcd.id)])
  await until(() => etcd.received.length > 1)
  t.same(
    etcd.received.map(({ type, logTerm }) => [type, logTerm]),
    [
      [MessageType.MsgProp, 0],
      [MessageType.MsgHeartbeat, 0],
    ],
  )
})

for (const name of ['MsgProp', 'MsgReadIndex', 'MsgTransferLeader'] as const) {
  t.test(`posts a ${name} on a reused connection, and never twice`, async (t) => {
    const [member, etcd] = await startBoth(t)
    await until(() => member.network.isEtcd(etcd.id))
    const count = (metric: string): number => member.metrics.of(`etcd_network_peer_${metric}_total`, hexId(etcd.id))
    const outcomes = (): number => count('sent_bytes') + count('sent_failures')
    const post = async (type: number): Promise<void> => {
      const before = outcomes()
      member.network.send([message(type, member, etcd.id, { term: term(0), entries: entries(0, 1, 3) })])
      await until(() => outcomes() > before)
    }
    const [forwarded, { MsgHeartbeat }] = [MessageType[name], MessageType]
    for (let i = 0; i < 20; i++) await post(forwarded)
    t.equal(etcd.received.splice(0).length, 20)
    // The probes of the link share these connections, and may hold one meanwhile.
    t.ok(etcd.postConnections < 5, `${etcd.postConnections} connections`)
    etcd.resets = 1
    await post(forwarded)
    t.same([typesOf(etcd.received.splice(0)), count('sent_failures')], [[forwarded], 1])
    etcd.hasStaleConnections = true
    for (let i = 0; i < 3; i++) await post(MsgHeartbeat)
    t.same([etcd.received.length, count('sent_failures')], [3, 1], 'a message with a term survives a stale connection')
  })
}

t.test('reports lost messages, and the end of the membership', async (t) => {
  const [member, etcd] = await startBoth(t)
  await until(() => etcd.isHeard('message'))
  const { network, receiver } = member
  etcd.refusal = { status: 404, text: 'error sender not found' }
  etcd.babble('message', Buffer.from('this is no message at all'))
  await until(() => !etcd.isHeard('message'))
  await until(() => network.activeSinceMs(etcd.id) === undefined)
  t.ok(network.isEtcd(etcd.id), 'a refusal of etcd does not change the protocol')
  etcd.refusal = undefined
  await until(() => etcd.isHeard('message'))

  t.equal(receiver.removed, 0)
  etcd.refusal = { status: 410, text: 'removed member' }
  etcd.babble('message', Buffer.from('this is no message at all'))
  await until(() => receiver.removed === 1)

  await etcd.close()
  await until(() => network.activeSinceMs(etcd.id) === undefined)
  receiver.unreachable.length = 0
  network.send([message(MessageType.MsgApp, member, etcd.id)])
  await until(() => receiver.unreachable.includes(etcd.id))
})

t.test('sends only queries that etcd supports', async (t) => {
  const [member, etcd] = await startBoth(t)
  await until(() => member.network.isEtcd(etcd.id))
  const { rebuild } = quoratepeer.QueryService.methods
  await rejects(t, member.network.query(etcd.id, rebuild, new quoratepeer.RebuildRequest(), 1000), {
    name: PeerUnavailable.prototype.constructor.name,
  })
})

t.test('a member that cannot be dialled changes from etcd to quorate', async (t) => {
  const [member, etcd] = [await startSwitched(1), await FakeEtcd.start(2)]
  t.teardown(() => Promise.all([member.close(), etcd.close()]))
  const stale = 'http://127.0.0.1:0'
  member.network.setPeers([{ id: etcd.id, urls: [stale] }], [])
  await etcd.listen(member, 'message')
  const link = () => member.network.linkInspector!.links()[0]!
  await until(() => link().dialError !== '')
  matches(t, link(), { isEtcd: true, works: true })
  t.equal(await member.network.linkInspector!.occupantOf(etcd.url), 'etcd')
  t.equal(await member.network.linkInspector!.occupantOf(stale), 'nobody')

  await etcd.close()
  const next = await startSwitched(2, { peerUrls: [stale] })
  t.teardown(() => next.close())
  next.network.setPeers([{ id: member.id, urls: [member.url] }], [])
  await connected(member, next)
  matches(t, link(), { isEtcd: false, works: true, detour: 'callback' })
})
