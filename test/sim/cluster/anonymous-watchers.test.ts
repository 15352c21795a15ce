// Watchers from before `auth enable`, on members that learn of it from the log and from a snapshot.
//
// Runs: quick, computing
import t from 'tap'
import { ANONYMOUS, type Caller, MEMBER } from '#src/env/index.ts'
import { etcdserverpb as pb } from '#src/proto/index.ts'
import { bytes, make } from '#support/api/grpc.ts'
import { proposeAsMember } from '#support/member.ts'
import { SimCluster } from './cluster.ts'

type Fields = Partial<pb.InternalRaftRequest>
const put = (): Fields => ({ put: make(pb.PutRequest, { key: bytes('k') }) })

t.test('an anonymous stream ends once, before any later event, and that of the member goes on', async (t) => {
  const cluster = new SimCluster({ flags: ['--snapshot-count=10', '--snapshot-catchup-entries=2'] })
  const nodes = await cluster.boot('a', 'b', 'c')
  const [leader, late] = [cluster.leader!, cluster.followers[0]!]
  const apply = async (...all: Fields[]): Promise<void> => {
    for (const fields of all) await cluster.drive(proposeAsMember(leader.member, make(pb.InternalRaftRequest, fields)))
    await cluster.clock.advance(3000)
  }
  /** Opens a stream with three watchers. Those of a slow client fall behind, and read the history later. */
  const open = ({ member }: typeof leader, caller: Caller, isSlow = false) => {
    const got = { events: 0, ends: 0, cancels: 0 }
    const send = ({ events, canceled }: pb.WatchResponse): boolean => {
      got.events += events.length
      got.cancels += Number(canceled)
      return !isSlow || got.events === 0
    }
    const sink = { send, bufferedBytes: 0, onOverflow: () => t.fail('overflow'), onAuthEnabled: () => got.ends++ }
    const stream = member.openWatch(sink, caller)
    for (let i = 0; i < 3; i++)
      stream.onRequest(make(pb.WatchRequest, { createRequest: make(pb.WatchCreateRequest, { key: bytes('k') }) }))
    return { got, stream }
  }
  const anonymous = [leader, late].map((node) => open(node, ANONYMOUS))
  const slow = [leader, late].map((node) => open(node, ANONYMOUS, true))
  const own = [leader, late].map((node) => open(node, MEMBER))
  await apply(put())
  cluster.cut(late, ...nodes)
  await apply(
    { authUserAdd: make(pb.AuthUserAddRequest, { name: 'root', hashedPassword: btoa('hash') }) },
    { authUserGrantRole: make(pb.AuthUserGrantRoleRequest, { user: 'root', role: 'root' }) },
    { authEnable: new pb.AuthEnableRequest() },
    ...Array.from({ length: 30 }, put),
  )
  cluster.heal()
  await cluster.clock.until(() => late.logger.lines.some((line) => line.includes('applied snapshot')))
  for (const { stream } of slow) stream.drained()
  await apply(put())
  for (const { got } of anonymous) t.same(got, { events: 3, ends: 1, cancels: 0 })
  for (const { got } of slow) t.same(got, { events: 1, ends: 1, cancels: 0 })
  for (const { got } of own) t.same(got, { events: 3 * 32, ends: 0, cancels: 0 })
  for (const { member } of [leader, late]) t.equal(member.watches.hub.watcherCount, 3)
})
