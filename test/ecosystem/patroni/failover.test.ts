// Patroni with two PostgreSQL nodes and three members: first etcd loses its leader, then PostgreSQL its primary.
//
// Runs: release, alone
// Needs: patroni, initdb
import t from 'tap'
import type { RangeResponse } from '../../support/messages.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { PatroniNode, TTL_S } from './node.ts'

/** Timeout for steps that take Patroni and PostgreSQL some seconds on an idle machine. */
const PATIENCE = { timeoutMs: 60_000, intervalMs: 200 }

t.test(
  'PostgreSQL keeps its primary when etcd loses its leader, and gets a new one when the primary is lost',
  async (t) => {
    const workbench = new Workbench(t)
    const cluster = await workbench.startCluster({ size: 3 })
    const hosts = cluster.members.map(({ endpoint }) => endpoint)
    const nodes = await Promise.all(['pg1', 'pg2'].map((name) => PatroniNode.start(workbench, name, { hosts })))
    const detail = () => nodes.map(({ name, log }) => `\n--- ${name}\n${log.slice(-4000)}`).join('')
    const wait = (what: string, probe: () => Promise<boolean>) => waitFor(what, probe, { ...PATIENCE, detail })

    const find = async (role: 'isPrimary' | 'isReplica'): Promise<PatroniNode> => {
      const answers = await waitFor(
        `node with ${role}`,
        async () => {
          const found = await Promise.all(nodes.map((node) => node[role]()))
          return found.includes(true) && found
        },
        { ...PATIENCE, detail },
      )
      return nodes[answers.indexOf(true)]!
    }
    const primary = await find('isPrimary')
    const replica = await find('isReplica')
    t.not(primary, replica)
    t.equal(await primary.sql('CREATE TABLE kept AS SELECT 1 AS id'), '')
    await wait('row on the replica', async () => (await replica.sql('SELECT id FROM kept')) === '1')

    const leader = cluster.members.find(({ endpoint }) => endpoint === primary.endpoint)!
    await cluster.lead(leader)
    await leader.kill()
    let writes = 0
    const write = async () => {
      t.equal(await primary.sql(`INSERT INTO kept VALUES (${++writes + 1})`), '', 'the primary takes writes')
    }
    // Both need a quorum: changing the settings, and getting the lease for them.
    await wait('change of the settings', async () => {
      await write()
      return primary.hurry()
    })
    await wait('short lease of the leader key', async () => {
      await write()
      const { client } = cluster.running[0]!
      const { kvs } = await client.call<RangeResponse>('KV/Range', { key: Buffer.from('/service/test/leader') })
      const lease = await client.call<{ grantedTTL: string }>('Lease/LeaseTimeToLive', { ID: kvs[0]?.lease ?? '0' })
      return lease.grantedTTL === `${TTL_S}`
    })
    t.ok(await primary.isPrimary(), 'the same primary')
    t.not(primary.endpoint, leader.endpoint, 'Patroni uses another member now')
    t.equal(await primary.sql('SELECT timeline_id FROM pg_control_checkpoint()'), '1', 'the primary never stepped down')
    await wait(
      'all rows on the replica',
      async () => (await replica.sql('SELECT count(*) FROM kept')) === `${writes + 1}`,
    )

    const lost = performance.now()
    await primary.kill()
    await wait('another primary', () => replica.isPrimary())
    t.comment(`note: another primary after ${((performance.now() - lost) / 1000).toFixed(1)} s, TTL ${TTL_S} s`)
    t.equal(await replica.sql('SELECT count(*) FROM kept'), `${writes + 1}`, 'no row is lost')
    t.equal(await replica.sql('INSERT INTO kept VALUES (0)'), '', 'the new primary takes writes')
  },
)
