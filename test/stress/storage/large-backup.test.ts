// A store of 100 MB goes to a bucket in parts and comes back, also after uploads that broke off.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { Archivers, PROGRAM } from '../../integration/backup/archivers.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { anonymousBytes } from '../../support/memory-group.ts'
import { BUCKET, ObjectStorage, missingObjectStorage } from '../../support/object-storage.ts'
import { missing } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const SERVICES = [
  ["moto with Amazon's rules", 'start', missingObjectStorage()],
  ['SeaweedFS', 'startSeaweedFs', missing('weed')],
] as const

const hashOf = async (client: GrpcClient): Promise<number> =>
  (await client.call<{ hash: number }>('Maintenance/HashKV')).hash

t.setTimeout(0)

for (const [name, start, skip] of SERVICES) {
  await t.test(`${name}: the restored store has the same hash`, { skip }, async (t) => {
    const workbench = new Workbench(t)
    const [storage, server] = await Promise.all([ObjectStorage[start](workbench), workbench.start('quorate')])
    const client = workbench.own(new GrpcClient(server.endpoint))
    const random = seededRandom()
    const noise = Buffer.from(random.bytes(1_100_000))
    for (let i = 0; i < 100; i++)
      await client.call('KV/Put', { key: Buffer.from(`key${i}`), value: noise.subarray(1000 * i, 1000 * i + 1e6) })
    const [place, env] = [`s3://${BUCKET}/large`, storage.environment(workbench.directory())]
    const archivers = new Archivers(workbench, server.endpoint, random, ['--full-every=1h'], { place, env })
    const until = (what: string, check: () => boolean) =>
      waitFor(what, check, { timeoutMs: 240_000, intervalMs: 100, detail: () => archivers.log })
    const isThirdPart = (line: string): boolean => line.includes('partNumber=3')

    storage.hold = (line) => (isThirdPart(line) ? new Promise(() => undefined) : undefined)
    archivers.start()
    await until('the third part', () => storage.requests.some(isThirdPart))
    await archivers.kill()

    storage.hold = () => undefined
    storage.fault = (line) => (isThirdPart(line) ? { status: 500, code: 'InternalError' } : undefined)
    const { pid } = archivers.start()
    await until('a failed upload', () => archivers.log.includes('InternalError'))
    storage.fault = () => undefined
    let peakBytes = 0
    await until('a snapshot', () => {
      peakBytes = Math.max(peakBytes, anonymousBytes(pid))
      return archivers.log.includes('saved a full snapshot')
    })
    await archivers.stop()

    const dataDir = join(workbench.directory(), 'restored')
    await promisify(execFile)(
      process.execPath,
      [PROGRAM, 'backup', 'restore', '--from', place, '--data-dir', dataDir, '--bump-revision=0'],
      { env },
    )
    const restored = await workbench.start('quorate', { dataDir })
    const hash = await hashOf(client)
    t.type(hash, 'number')
    t.equal(await hashOf(workbench.own(new GrpcClient(restored.endpoint))), hash)
    t.comment(`note: hash ${hash}; the archiver took ${peakBytes >> 20} MiB`)
  })
}
