// Downgrades of a running server: compares its responses with real etcd, checks its state meanwhile, and starts etcd of
// the lower version from its snapshots.
import t from 'tap'
import { EtcdDatabase, memorySource } from '#src/storage/index.ts'
import { matches } from '#support/match.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import type { Server } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

interface Shown {
  readonly storageVersion: string
  readonly downgradeInfo: { readonly enabled: boolean; readonly targetVersion: string }
}
const LOWERED: Shown = { storageVersion: '3.6.0', downgradeInfo: { enabled: true, targetVersion: '3.6.0' } }

const workbench = new Workbench(t)
const server = await workbench.start('quorate')

/** Returns the responses of a server of version 3.`minor` to several requests. */
const answersOf = async ({ endpoint }: Server, minor: number): Promise<string[]> => {
  const client = workbench.own(new GrpcClient(endpoint))
  const ask = async (action: string | number, version = ''): Promise<string> => {
    const outcome = await client.attempt('Maintenance/Downgrade', { action, version })
    return `${action} ${version.replace(/^3\.\d+/, 'target')}: ${outcome.ok ? 'ok' : outcome.failure.message}`
  }
  const target = `3.${minor - 1}`
  await waitFor('the cluster version', async () => (await ask('VALIDATE', target)).endsWith('ok'))
  const answers: string[] = []
  for (const version of ['', 'x', '3', `${target}.1.2`, `3.${minor}`, `3.${minor - 2}`, `4.1`, target, `${target}.9`]) {
    answers.push(await ask('VALIDATE', version))
  }
  // etcd 3.5 answers a valid one after seven seconds, with a timeout.
  for (const version of ['', `3.${minor}`, `3.${minor - 2}`]) answers.push(await ask('ENABLE', version))
  return [...answers, await ask(7, target)]
}

t.test('responds with the texts of etcd 3.5', { skip: missingReference('3.5') }, async (t) => {
  t.same(await answersOf(server, 7), await answersOf(await workbench.start('reference', { version: '3.5' }), 5))
})

t.test('enables a downgrade, takes a snapshot, survives a crash, and cancels the downgrade', async (t) => {
  const client = workbench.own(new GrpcClient(server.endpoint))
  const downgrade = async (action: string, version = ''): Promise<string> =>
    (await client.call<{ version: string }>('Maintenance/Downgrade', { action, version })).version
  const page = async (path: string): Promise<string> =>
    (await fetch(`http://127.0.0.1:${server.peerPort}${path}`)).text()

  t.equal(await page('/downgrade/enabled'), 'false')
  t.equal(await downgrade('ENABLE', '3.6'), '3.7')
  t.equal(await page('/downgrade/enabled'), 'true')
  await waitFor('the lower version', async () => {
    return (await client.call<Shown>('Maintenance/Status')).storageVersion === LOWERED.storageVersion
  })
  matches(t, await client.call('Maintenance/Status'), { version: '3.7.3', ...LOWERED })
  t.equal(await page('/version'), '{"etcdserver":"3.7.3","etcdcluster":"3.6.0","storage":"3.6.0"}')

  const chunks = await client.collect<{ blob: Buffer; version: string }>('Maintenance/Snapshot', {})
  t.equal(chunks[0]?.version, '3.6.0')
  // The last chunk is the checksum.
  const bytes = Buffer.concat(chunks.slice(0, -1).map(({ blob }) => blob))
  const database = await EtcdDatabase.open(memorySource('snapshot', bytes))
  t.same(await database.cluster(), { clusterVersion: '3.6.0', downgradeTarget: '3.6.0' })
  t.equal((await database.meta()).storageVersion, '3.6.0')

  await server.kill()
  await server.restart()
  matches(t, await client.call('Maintenance/Status'), LOWERED)
  t.equal(await downgrade('CANCEL'), '3.6')
  matches(t, await client.call('Maintenance/Status'), { downgradeInfo: { enabled: false, targetVersion: '' } })
})
