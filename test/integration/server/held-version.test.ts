// A cluster version that is held for etcd members: it outlives restarts, other members take this server for that
// version, and `downgrade cancel` raises it. test/compat/beside-etcd has the etcd members that make quorate hold one.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

t.test('keeps its cluster version over restarts until the operator raises it', async (t) => {
  const workbench = new Workbench(t)
  const dataDir = join(workbench.directory(), 'data')
  const server = await workbench.start('quorate', { dataDir })
  const client = workbench.own(new GrpcClient(server.endpoint))
  const change = async (action: string, version = ''): Promise<string> =>
    (await client.call<{ version: string }>('Maintenance/Downgrade', { action, version })).version
  const versions = async (port: number): Promise<unknown> => (await fetch(`http://127.0.0.1:${port}/version`)).json()
  const heldMetric = async (): Promise<string | undefined> =>
    /^quorate_cluster_version_held (\d)$/m.exec(await (await fetch(`${server.url}/metrics`)).text())?.[1]

  await waitFor('a cluster version', async () => (await client.attempt('Maintenance/Downgrade', { version: '3.6' })).ok)
  await change('ENABLE', '3.6')
  await waitFor('the lower version', async () =>
    JSON.stringify(await versions(server.peerPort)).includes('"storage":"3.6.0"'),
  )
  t.equal(await heldMetric(), '0')
  await server.kill()
  writeFileSync(join(dataDir, 'member/held-version'), '3.6.0\n')

  await server.restart()
  const lowered = { etcdcluster: '3.6.0', storage: '3.6.0' }
  t.same(await versions(server.peerPort), { etcdserver: '3.6.0', ...lowered }, 'other members see the held version')
  t.same(await versions(server.clientPort), { etcdserver: '3.7.3', ...lowered }, 'clients see the real one')
  t.equal(await heldMetric(), '1')
  t.match(server.log, /"etcdctl downgrade cancel\\" raises it|etcdctl downgrade cancel/)

  t.equal(await change('CANCEL'), '3.7')
  matches(t, await versions(server.peerPort), { etcdserver: '3.7.3', etcdcluster: '3.7.0' })
  t.equal(await heldMetric(), '0')
})
