// Downgrades in a cluster within one process.
//
// Runs: quick, computing
import t from 'tap'
import type { MemberId } from '#src/base/index.ts'
import { silentLogger } from '#src/env/index.ts'
import { errors } from '#src/proto/index.ts'
import type { DowngradeApi, DowngradeOutcome } from '#src/member/api.ts'
import { Downgrades } from '#src/member/cluster/downgrades.ts'
import { downgradeRequest } from '#src/member/requests.ts'
import { HandClock } from '#support/env.ts'
import { proposeAsMember } from '#support/member.ts'
import { type ClusterNode, SimCluster } from './cluster.ts'

/** The leader checks versions every 4 s and the end of a downgrade every 5 s; their effects take a moment more. */
const VERSIONS_LOOKED_AT_MS = 4200
const END_LOOKED_AT_MS = 5200

const booted = async (...names: string[]) => {
  const cluster = new SimCluster()
  const nodes = await cluster.boot(...names)
  await cluster.clock.advance(9000)
  const ask = async (node: ClusterNode, call: (downgrades: DowngradeApi) => Promise<DowngradeOutcome>) => {
    const outcome = await cluster.drive(call(node.member.cluster.downgrades))
    return outcome.kind === 'ok' ? outcome.version : outcome.status
  }
  return { cluster, clock: cluster.clock, nodes, ask }
}

/** Returns the cluster version, the mark of the store and the target of the downgrade. */
const shownBy = async ({ member, state }: ClusterNode): Promise<unknown[]> => {
  await member.commitBackend()
  const mark = state.backend.get('meta', Buffer.from('storageVersion'))
  return [member.clusterVersion, mark && Buffer.from(mark).toString(), member.status().downgradeTarget]
}

t.test('a downgrade lowers the version on all members until it is canceled', async (t) => {
  const { cluster, clock, nodes, ask } = await booted('a', 'b', 'c')
  const [one, other] = cluster.followers as [ClusterNode, ClusterNode]
  const everywhere = async (...expected: unknown[]): Promise<void> => {
    for (const node of nodes) t.same(await cluster.drive(shownBy(node)), expected, node.name)
  }
  t.equal(await ask(one, (d) => d.validate('3.6')), '3.7')
  t.equal(await ask(one, (d) => d.validate('3.5')), errors.downgradeTarget)
  t.equal(await ask(one, (d) => d.enable('3.7')), errors.downgradeTarget)
  t.equal(await ask(one, (d) => d.enable('next')), errors.downgradeFormat)
  t.equal(await ask(one, (d) => d.cancel()), '3.7', 'there is none')
  await everywhere('3.7.0', '3.7.0', undefined)

  t.equal(await ask(one, (d) => d.enable('3.6.14')), '3.7')
  t.equal(await ask(other, (d) => d.validate('3.6')), errors.downgradeInProgress)
  await clock.advance(VERSIONS_LOOKED_AT_MS)
  await everywhere('3.6.0', '3.6.0', '3.6.0')
  t.equal(await ask(other, (d) => d.enable('3.6')), errors.downgradeTarget)
  t.equal(await ask(other, (d) => d.enable('3.5')), errors.downgradeInProgress)
  await clock.advance(2 * END_LOOKED_AT_MS)
  await everywhere('3.6.0', '3.6.0', '3.6.0')

  t.equal(await ask(other, (d) => d.cancel()), '3.6')
  await clock.advance(VERSIONS_LOOKED_AT_MS)
  await everywhere('3.7.0', '3.7.0', undefined)
})

t.test('the leader ends a downgrade once all members run the target version', async (t) => {
  const { cluster, clock, nodes } = await booted('a', 'b', 'c')
  const away = cluster.followers[0]!
  // Leaves the downgrade as members of the next version do.
  await cluster.drive(proposeAsMember(cluster.leader!.member, downgradeRequest('3.7.0')))
  cluster.cut(away, ...nodes.filter((node) => node !== away))
  await clock.advance(3 * END_LOOKED_AT_MS)
  t.equal(cluster.leader!.member.status().downgradeTarget, '3.7.0', 'nobody knows what is away')
  cluster.heal()
  await clock.advance(3 * END_LOOKED_AT_MS)
  for (const { member } of nodes) t.equal(member.status().downgradeTarget, undefined)
})

t.test('a downgrade needs only a quorum', async (t) => {
  const { cluster, ask } = await booted('a', 'b', 'c')
  const { leader, followers } = cluster
  cluster.kill(followers[0]!)
  t.equal(await ask(leader!, (d) => d.validate('3.6')), '3.7')
  t.equal(await ask(leader!, (d) => d.enable('3.6')), '3.7')
  t.equal(leader!.member.status().downgradeTarget, '3.6.0')
  cluster.kill(followers[1]!)
  for (const call of [(d) => d.validate('3.6'), (d) => d.cancel()] as ((
    d: DowngradeApi,
  ) => Promise<DowngradeOutcome>)[]) {
    t.equal(await ask(leader!, call), errors.timeout)
  }
})

t.test('downgrades are refused before a cluster version is decided', async (t) => {
  const downgrades = new Downgrades({
    self: 1n as MemberId,
    membership: { members: () => [], clusterVersion: undefined, downgradeTarget: undefined },
    serverVersion: '3.7.1',
    downgradeCheckMs: 0,
    clock: new HandClock(),
    logger: silentLogger,
    driver: { tenure: () => ({ canceled: false }) },
    leadership: { isLeader: true },
    queries: { serverVersionOf: async () => undefined },
    version: { isHeld: false, raise: async () => undefined },
    barrier: { passed: async () => undefined },
    proposer: { submitAsync: () => Promise.reject(new Error('nothing to propose')) },
  })
  downgrades.open()
  const refused = { kind: 'refused', status: errors.clusterVersionUnknown }
  t.same(await downgrades.validate('3.6'), refused)
  t.same(await downgrades.enable('3.6'), refused)
  t.same(await downgrades.cancel(), refused)
  downgrades.close()
})
