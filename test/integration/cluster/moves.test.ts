// A member whose listed peer URL is stale takes part over the links that it dials.
// test/sim/moves.test.ts has the scenarios without TLS, in which members update the list.
import t from 'tap'
import { matches } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { type ClusterMember, STEADY_LEADER } from '../../support/cluster.ts'
import type { RangeResponse } from '../../support/messages.ts'
import { freePort } from '../../support/ports.ts'
import { startSecureCluster } from '../../support/secure-cluster.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

type Three = [ClusterMember, ClusterMember, ClusterMember]

t.test(
  'a member that no peer can dial follows, gets a snapshot and leads, with TLS',
  { skip: missingOpenssl },
  async (t) => {
    const workbench = new Workbench(t)
    const flags = [...STEADY_LEADER, '--snapshot-count=10', '--snapshot-catchup-entries=5']
    const cluster = await startSecureCluster(workbench, workbench.own(new CertificateLab()), { size: 3, flags })
    const [m1, m2, m3] = cluster.members as Three
    await cluster.lead(m1)
    const [ID, stale] = [await m3.id(), `https://127.0.0.1:${await freePort()}`]
    await m3.terminate()
    await m1.client.call('Cluster/MemberUpdate', { ID, peerURLs: [stale] })
    const value = Buffer.alloc(100_000, 7)
    for (let i = 0; i < 40; i++) await m1.client.call('KV/Put', { key: Buffer.from(`k${i}`), value })
    // A restart empties the log in the leader's memory.
    for (const member of [m1, m2]) await member.terminate()
    for (const member of [m1, m2]) member.launch()
    await m3.start({ extra: ['--initial-advertise-peer-urls', stale] })
    await Promise.all([m1.ready(), m2.ready()])
    await waitFor('the end of the transfer', () => (m1.log + m2.log).includes('"sent database snapshot"'))

    await cluster.lead(m2)
    await m1.terminate()
    for (const [leader, follower] of [
      [m2, m3],
      [m3, m2],
    ] as const) {
      await cluster.lead(leader)
      const key = Buffer.from(leader.name)
      const lease = await follower.client.call<{ ID: string }>('Lease/LeaseGrant', { TTL: 60 })
      await follower.client.call('KV/Put', { key, lease: lease.ID })
      t.equal((await follower.client.call<RangeResponse>('KV/Range', { key })).kvs.length, 1)
      // Like a renewal, this is a query to the leader.
      matches(
        t,
        await follower.client.call('Lease/LeaseTimeToLive', lease),
        { grantedTTL: '60' },
        `${leader.name} leads`,
      )
    }
    t.equal(new Set((await cluster.hashes()).map(({ hash }) => hash)).size, 1)
  },
)
