// An etcd member whose listed peer URL is unreachable works, because it dials the others. It must keep working while
// the members are replaced by quorate, in either order, and `quorate status` must show it.
import t from 'tap'
import type { ClusterState } from '#src/tools/cli/status/text.ts'
import { matches } from '#support/match.ts'
import type { ClusterMember } from '../../support/cluster.ts'
import { freePort } from '../../support/ports.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const LONG = { timeoutMs: HANG_MS, intervalMs: 200 }

for (const [version, order] of [
  ['3.7', ['m3', 'm2']],
  ['3.5', ['m2', 'm3']],
] as const) {
  t.test(`etcd ${version}: ${order.join(' moves before ')}`, { skip: missingReference(version) }, async (t) => {
    const workbench = new Workbench(t)
    const cluster = await workbench.startCluster({ kind: 'reference', version, size: 3 })
    const [m1, m2, m3] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
    await cluster.lead(m1)
    const stale = `http://127.0.0.1:${await freePort()}`
    await m1.client.call('Cluster/MemberUpdate', { ID: await m3.id(), peerURLs: [stale] })
    // No member can learn where m3 is.
    m3.useFlags({ extra: ['--initial-advertise-peer-urls', stale] })
    for (const name of order) {
      await cluster.member(name).terminate()
      await cluster.member(name).start({ kind: 'quorate' })
    }

    const status = (member: ClusterMember, ...flags: string[]) =>
      quorateCommand(workbench, ['status', `--endpoints=${member.endpoint}`, ...flags])
    const state = await waitFor(
      'a status in which every member can be stopped',
      async () => {
        const found = JSON.parse((await status(m1, '-w', 'json')).stdout) as ClusterState
        const isHeld = version === '3.7' || found.heldVersion !== undefined
        return isHeld && found.members.every(({ canStop }) => canStop === 'yes') && found
      },
      LONG,
    )
    matches(t, state, { healthy: true, heldVersion: version === '3.7' ? undefined : '3.5.0' })
    matches(
      t,
      state.links.filter(({ from }) => from !== 'm3'),
      [
        { from: 'm1', to: 'm3', urls: [stale], works: true },
        { from: 'm2', to: 'm3', urls: [stale], works: true, detour: 'callback', error: /connection refused/ },
      ],
    )

    await m1.terminate()
    for (const member of [m2, m3]) {
      const put = async () => (await member.client.attempt('KV/Put', { key: Buffer.from('k') }, { timeoutMs: 2000 })).ok
      await waitFor(`a write on ${member.name}`, put, LONG)
    }
    t.match((await status(m2)).stdout, /^ {2}m2: no, a quorum needs 2 of 3, and only m3 would run$/m)
  })
}
