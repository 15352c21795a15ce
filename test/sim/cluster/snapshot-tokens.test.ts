// Simple tokens on a member that learns of changed users from a snapshot.
//
// Runs: quick, computing
import t from 'tap'
import { etcdserverpb as pb } from '#src/proto/index.ts'
import { bytes, make } from '#support/api/grpc.ts'
import { proposeAsMember } from '#support/member.ts'
import { SimCluster } from './cluster.ts'

type Fields = Partial<pb.InternalRaftRequest>
const USERS = ['root', 'ann', 'bob', 'cy']
const add = (name: string, hash = 'old'): Fields => ({
  authUserAdd: make(pb.AuthUserAddRequest, { name, hashedPassword: btoa(hash) }),
})
const remove = (name: string): Fields => ({ authUserDelete: make(pb.AuthUserDeleteRequest, { name }) })

t.test('a snapshot ends the tokens that its entries would have ended', async (t) => {
  const cluster = new SimCluster({ flags: ['--snapshot-count=10', '--snapshot-catchup-entries=2'] })
  const nodes = await cluster.boot('a', 'b', 'c')
  const [leader, late] = [cluster.leader!, cluster.followers[0]!]
  const apply = async (...all: Fields[]): Promise<void> => {
    for (const fields of all) await cluster.drive(proposeAsMember(leader.member, make(pb.InternalRaftRequest, fields)))
    await cluster.clock.advance(3000)
  }
  await apply(
    ...USERS.map((name) => add(name)),
    { authUserGrantRole: make(pb.AuthUserGrantRoleRequest, { user: 'root', role: 'root' }) },
    { authEnable: new pb.AuthEnableRequest() },
  )
  const { tokens } = late.state.login!
  for (const user of USERS) tokens.assign({ user, authRevision: 1, prefix: user, index: 1 })
  const snapshots = (): number => late.logger.lines.filter((line) => line.includes('applied snapshot')).length
  const loggedInAfter = async (...missed: Fields[]): Promise<string[]> => {
    const before = snapshots()
    cluster.cut(late, ...nodes)
    await apply(...missed, ...Array.from({ length: 30 }, () => ({ put: make(pb.PutRequest, { key: bytes('k') }) })))
    cluster.heal()
    await cluster.clock.until(() => snapshots() > before)
    return USERS.filter((user) => tokens.check(`${user}.1`) !== undefined)
  }
  const authUserChangePassword = make(pb.AuthUserChangePasswordRequest, { name: 'ann', hashedPassword: btoa('new') })
  t.same(await loggedInAfter({ authUserChangePassword }, remove('bob'), remove('cy'), add('cy', 'new')), ['root'])
  t.same(await loggedInAfter({ authDisable: new pb.AuthDisableRequest() }), [])
})
