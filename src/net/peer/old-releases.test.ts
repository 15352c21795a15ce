// Members of a release that skips kinds of entries which the cluster already has.
import t from 'tap'
import { until } from '#support/base.js'
import { type UnaryCall, unaryMethod } from '../../env/index.js'
import { quoratepeer, raftpb } from '../../proto/index.js'
import type { SupportedEntryKinds } from './options.js'
import { guardedQueries } from './queries.js'
import { CLUSTER, connected, join, message, startMember } from '#support/net/peer.js'

const { QueryService, VersionResponse } = quoratepeer

/** `knowledge` is the second member's response to the query. Its handshake tells the first member nothing. */
const pair = async (
  t: { teardown(run: () => unknown): void },
  knowledge: { hasAccounts: boolean },
  cluster = { hasAccounts: true },
) => {
  let queryCount = 0
  const isEnough = (entryKinds: SupportedEntryKinds): boolean =>
    !cluster.hasAccounts || (entryKinds instanceof VersionResponse && entryKinds.hasAccounts)
  const handle = (_request: unknown, call: UnaryCall<quoratepeer.VersionResponse>): void => {
    queryCount++
    call.respond(Object.assign(new VersionResponse(), knowledge))
  }
  const queries = {
    name: QueryService.name,
    methods: [unaryMethod({ ...QueryService.methods.version, handle })],
  }
  const guard = { memberId: 2n as never, clusterId: CLUSTER, isRemoved: () => false }
  const a = await startMember(1, { isEnough })
  const b = await startMember(2, { services: () => [guardedQueries(queries, guard)] })
  t.teardown(() => Promise.all([a.close(), b.close()]))
  join(a, b)
  return { a, b, cluster, queryCount: () => queryCount }
}

const REFUSED = 'request sent was ignored by remote peer due to server version incompatibility'

t.test('asks for the release after a handshake that does not tell it', async (t) => {
  const { a, b } = await pair(t, { hasAccounts: true })
  await connected(a, b)
  a.network.send([message(raftpb.MessageType.MsgApp, a, b)])
  await until(() => b.receiver.messages.length === 1)
})

t.test('the first user breaks no link to a member that supports authentication', async (t) => {
  const { a, b, cluster, queryCount } = await pair(t, { hasAccounts: true }, { hasAccounts: false })
  await connected(a, b)
  t.equal(queryCount(), 0)
  cluster.hasAccounts = true
  // Both lanes ask.
  await until(() => queryCount() === 2)
  a.network.send([message(raftpb.MessageType.MsgApp, a, b)])
  await until(() => b.receiver.messages.length === 1)
  t.equal(a.log.count('lost TCP streaming connection with remote peer'), 0)
})

t.test('a member that does not know these entries gets no messages while there are any, and is told why', async (t) => {
  const { a, b, cluster } = await pair(t, { hasAccounts: false })
  await until(() => b.log.count(REFUSED) > 0)
  t.equal(a.network.activeSinceMs(b.id), undefined)
  async function* nothing(): AsyncGenerator<Uint8Array> {}
  const snapshot = message(raftpb.MessageType.MsgSnap, a, b)
  t.equal(await a.network.sendSnapshot(snapshot, nothing(), new AbortController().signal), false)
  t.equal(a.log.count('sending database snapshot'), 0)

  cluster.hasAccounts = false
  await connected(a, b)
  cluster.hasAccounts = true
  await until(() => a.network.activeSinceMs(b.id) === undefined)
  t.same(b.receiver.messages, [])
})
