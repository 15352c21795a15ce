// Nothing below member/ is open to other users, whoever has created it. test/docs/snap-disk.test.ts checks a received
// snapshot.
import { chmodSync, lstatSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { startEtcd } from '#src/index.ts'
import { matches } from '#support/match.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { QUICK_START } from '../../support/reference-etcd.ts'
import { missing } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'

const UMASK = 0o022

process.umask(UMASK)

const pathsIn = (dataDir: string): string[] =>
  (readdirSync(join(dataDir, 'member'), { recursive: true }) as string[]).map((name) => join(dataDir, 'member', name))

const openIn = (dataDir: string): string[] =>
  pathsIn(dataDir).filter((path) => ((lstatSync(path, { throwIfNoEntry: false })?.mode ?? 0) & 0o077) !== 0)

const isClosed = (t: Test, dataDir: string, when: string): boolean => t.same(openIn(dataDir), [], when)

async function write(client: GrpcClient): Promise<void> {
  for (let i = 0; i < 30; i++) await client.call('KV/Put', { key: Buffer.from(`k${i}`), value: Buffer.from('v') })
}

t.test('after an import, an upgrade, a defragmentation and a restore', { skip: missing('etcd') }, async (t) => {
  const workbench = new Workbench(t)
  const directory = workbench.directory()
  const [dataDir, log, snapshot] = [join(directory, 'data'), join(directory, 'log'), join(directory, 'snapshot.db')]
  const etcd = await workbench.start('reference', { dataDir, flags: [...QUICK_START, '--snapshot-count=10'] })
  await write(workbench.own(new GrpcClient(etcd.endpoint)))
  await etcd.terminate()

  const server = await workbench.start('quorate', { dataDir, flags: [`--log-outputs=stderr,${log}`] })
  isClosed(t, dataDir, 'imported')
  t.equal(statSync(log).mode & 0o777, 0o644, 'others still read the log')
  await server.terminate()
  for (const path of pathsIn(dataDir)) chmodSync(path, statSync(path).isDirectory() ? 0o755 : 0o644)
  await server.restart()
  isClosed(t, dataDir, 'started on open files')
  await workbench.own(new GrpcClient(server.endpoint)).call('Maintenance/Defragment')
  isClosed(t, dataDir, 'defragmented')

  const restored = join(directory, 'restored')
  await quorateCommand(workbench, ['snapshot', 'save', snapshot, `--endpoints=${server.endpoint}`])
  matches(t, await quorateCommand(workbench, ['snapshot', 'restore', snapshot, '--data-dir', restored]), { code: 0 })
  isClosed(t, restored, 'restored')
  await server.terminate()
  matches(t, await quorateCommand(workbench, ['verify', '--data-dir', dataDir]), { code: 0 })
  isClosed(t, dataDir, 'verified')
})

t.test('in an embedded member, whose host keeps its umask', async (t) => {
  const workbench = new Workbench(t)
  const dataDir = join(workbench.directory(), 'data')
  const etcd = workbench.own(await startEtcd({ dataDir, port: 0 }))
  isClosed(t, dataDir, 'started')
  await workbench.own(new GrpcClient(etcd.endpoint.replace('http://', ''))).call('Maintenance/Defragment')
  isClosed(t, dataDir, 'defragmented')
  t.equal(process.umask(UMASK), UMASK)
})
