// Each member that applies a write beyond its own quota raises its own alarm, as in etcd.
//
// Needs: etcd 3.7
import t from 'tap'
import { etcdserverpb } from '#src/proto/index.ts'
import { SLOW_ELECTIONS } from '../../support/cluster.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const { NOSPACE } = etcdserverpb.AlarmType

for (const kind of ['reference', 'quorate'] as const) {
  t.test(`${kind}: the two members with the smaller quota raise NOSPACE`, async (t) => {
    const cluster = await new Workbench(t).makeCluster({ kind, version: '3.7', size: 3, flags: SLOW_ELECTIONS })
    const [first, ...small] = cluster.members
    for (const member of small) member.useFlags({ extra: ['--quota-backend-bytes=900000'] })
    await Promise.all(cluster.members.map((member) => member.start({ initialCluster: cluster.initialCluster() })))
    await cluster.leader()
    await first!.client.call('KV/Put', { key: Buffer.from('k'), value: Buffer.alloc(1_000_000) })
    const alarms = await waitFor('two alarms', async () => {
      const { alarms } = await first!.client.call<{ alarms: { memberID: string; alarm: number }[] }>(
        'Maintenance/Alarm',
        { action: 'GET' },
      )
      return alarms.length >= 2 && alarms.map(({ memberID, alarm }) => `${memberID} ${alarm}`)
    })
    const expected = await Promise.all(small.map(async (member) => `${await member.id()} ${NOSPACE}`))
    t.strictSame(alarms.sort(), expected.sort())
  })
}
