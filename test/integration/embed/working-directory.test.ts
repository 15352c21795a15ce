// The embedding program changes its working directory while its servers run.
import { readdirSync, rmdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { startCluster, startEtcd } from '#src/index.ts'
import { Workbench } from '../../support/workbench.ts'

const home = process.cwd()

t.test('a relative data directory stays where it was at the start', async (t) => {
  const workbench = new Workbench(t)
  workbench.own({ close: () => process.chdir(home) })
  const [first, second] = [workbench.directory(), workbench.directory()]
  process.chdir(first)
  const etcd = workbench.own(await startEtcd({ dataDir: 'single' }))
  const cluster = workbench.own(await startCluster(1, { dataDir: './cluster' }))
  process.chdir(second)
  for (const { client } of [etcd, cluster]) await client.put('a', '1')
  await cluster.members[0]!.kill()
  await cluster.members[0]!.start()
  await etcd.close()
  const again = workbench.own(await startEtcd({ dataDir: join(first, 'single') }))
  t.same([await cluster.dump(), await again.dump()], [{ a: '1' }, { a: '1' }])
  t.same(readdirSync(second), [])
})

t.test('a server in memory needs no working directory', async (t) => {
  const workbench = new Workbench(t)
  workbench.own({ close: () => process.chdir(home) })
  const gone = workbench.directory()
  process.chdir(gone)
  rmdirSync(gone)
  const etcd = workbench.own(await startEtcd())
  process.chdir(home)
  t.same(await etcd.dump(), {})
})
