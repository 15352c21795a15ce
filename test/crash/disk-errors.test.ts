// Writes, syncs and renames of the log and of the store fail at random moments under load: no acknowledged write is
// lost, and the next start on a working disk continues. ROUNDS sets the number of failures, SEED repeats a run's random
// choices (not its timing).
import { readdirSync } from 'node:fs'
import { constants } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { GrpcClient } from '../support/grpc-client.ts'
import type { RangeResponse } from '../support/messages.ts'
import type { Server } from '../support/server.ts'
import { Workbench } from '../support/workbench.ts'
import { FailingDisk, missingCompiler } from './failing-disk.ts'
import { KillRun } from './kill-run.ts'

const ROUNDS = Number(process.env.ROUNDS ?? 6)

t.setTimeout(0)

t.test(`survives ${ROUNDS} disk failures under load`, { skip: missingCompiler() }, async (t) => {
  const workbench = new Workbench(t)
  const disk = new FailingDisk(workbench.directory())
  const flags = ['--snapshot-count=700', '--snapshot-catchup-entries=100', '--max-wals=2', '--max-snapshots=2']
  const server = await workbench.start('quorate', { flags, env: disk.env })
  const run = new KillRun(server, seededRandom(), { disk })
  for (let round = 0; round < ROUNDS; round++) await run.round(round)
  const { ledger, endedAlone, killedStarts } = run
  t.comment(`note: ${ledger.acknowledged} acknowledged writes, ${endedAlone} ends by the disk, ${killedStarts} starts`)
  t.ok(ledger.acknowledged > ROUNDS * 10, 'the load was real')
  t.ok(endedAlone > 0, 'a log that cannot be written ends the server')
})

t.test('a defragmentation fails if its last table cannot be written', { skip: missingCompiler() }, async (t) => {
  const workbench = new Workbench(t)
  const disk = new FailingDisk(workbench.directory())
  const key = Buffer.from('k')
  const start = async (): Promise<{ server: Server; client: GrpcClient }> => {
    const server = await workbench.start('quorate', { env: disk.env })
    const client = workbench.own(new GrpcClient(server.endpoint))
    await client.call('KV/Put', { key, value: Buffer.from('kept') })
    return { server, client }
  }
  // A twin shows the name of that table.
  const [twin, { server, client }] = await Promise.all([start(), start()])
  await twin.client.call('Maintenance/Defragment')
  const names = readdirSync(join(twin.server.options.dataDir, 'member/store')).sort()
  const last = names.findLast((name) => name.endsWith('.ldb'))!
  disk.failOn(last, constants.errno.ENOSPC)
  await t.rejects(client.call('Maintenance/Defragment'), /\.ldb: No space left on device/)
  disk.heal()
  await server.kill()
  await server.restart()
  const { kvs } = await client.call<RangeResponse>('KV/Range', { key })
  t.equal(String(kvs[0]?.value), 'kept')
  await t.resolves(client.call('Maintenance/Defragment'))
})
