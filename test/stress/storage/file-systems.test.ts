// Members and archivers on SMB and NFS and under a disk quota, all imitated by file-systems.c.
import { execFileSync, spawnSync } from 'node:child_process'
import { chmodSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { nodeFileSystem } from '#src/host/index.ts'
import { seededRandom } from '#support/base.ts'
import { missingCompiler } from '../../crash/failing-disk.ts'
import { Archivers } from '../../integration/backup/archivers.ts'
import { cleanEnvironment } from '../../support/child.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { missing, repositoryRoot } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

function environmentWith(workbench: Workbench, rules: Record<string, string>): Record<string, string> {
  const library = join(workbench.directory(), 'file-systems.so')
  const source = join(repositoryRoot, 'test/stress/storage/file-systems.c')
  execFileSync('cc', ['-shared', '-fPIC', '-o', library, source, '-ldl'])
  return { ...cleanEnvironment(), LD_PRELOAD: library, ...rules }
}

t.setTimeout(0)

await t.test('on SMB they work, and keep others out', { skip: missingCompiler() || missing('etcd') }, async (t) => {
  const workbench = new Workbench(t)
  const env = environmentWith(workbench, { SMB: '1' })
  const etcd = await workbench.start('reference')
  const { dataDir } = etcd.options
  /** Takes the lock of the log as another machine would, which does not see the sockets of this one. */
  const lockFromAfar = (call: string): string => {
    const code = `
      import { openSync } from 'node:fs'
      import { lockFarByte, lockOpenFile } from ${JSON.stringify(import.meta.resolve('#src/host/libc.ts'))}
      const fd = openSync(${JSON.stringify(segment())}, 'r+')
      process.stdout.write(${call})`
    return spawnSync(process.execPath, ['--input-type=module', '-e', code], { encoding: 'utf8' }).stdout
  }
  const log = join(dataDir, 'member/wal')
  const segment = (): string =>
    join(
      log,
      readdirSync(log).findLast((name) => name.endsWith('.wal'))!,
    )
  t.equal(lockFromAfar('lockFarByte(fd, true)'), 'held', 'by etcd')
  await etcd.terminate()
  const whole = await nodeFileSystem().lock(segment())
  t.equal(lockFromAfar('lockFarByte(fd, true)'), 'held', 'by the locks of 0.4.0')
  await whole.release()

  const server = await workbench.start('quorate', { dataDir, env })
  await workbench.own(new GrpcClient(server.endpoint)).call('KV/Put', { key: Buffer.from('k') })
  for (const call of ['lockFarByte(fd, true)', 'lockFarByte(fd, false)', 'lockOpenFile(fd)'])
    t.equal(lockFromAfar(call), 'held', call)
  await server.kill()
  t.equal(lockFromAfar('lockFarByte(fd, true)'), 'locked')
  await server.restart()
  const archivers = new Archivers(workbench, server.endpoint, seededRandom(), [], { env })
  archivers.start()
  await waitFor('a snapshot', () => archivers.log.includes('saved a full snapshot'), { detail: () => archivers.log })
})

await t.test('on NFS 4 a lock keeps other machines out', { skip: missingCompiler() }, async (t) => {
  const workbench = new Workbench(t)
  const env = environmentWith(workbench, { NFS: 'a' })
  const directory = workbench.directory()
  const path = join(directory, 'lock')
  writeFileSync(path, '')
  const program = (code: string): string[] => [
    '--input-type=module',
    '-e',
    `import { openSync } from 'node:fs'
    import { lockFile } from ${JSON.stringify(import.meta.resolve('#src/host/file-lock.ts'))}
    import { lockOpenFile } from ${JSON.stringify(import.meta.resolve('#src/host/libc.ts'))}
    const path = ${JSON.stringify(path)}
    const lock = (path) => lockFile(path).then(() => 'locked', (error) => error.name)
    ${code}`,
  ]
  const fromAfar = (outcome: string): string =>
    execFileSync(process.execPath, program(`process.stdout.write(${outcome})`), {
      env: { ...env, NFS: 'b' },
      encoding: 'utf8',
    })
  const holding = async (outcome: string, check: () => void): Promise<void> => {
    const holder = workbench.spawn(process.execPath, program(`console.log(${outcome}); setInterval(() => {}, 1000)`), {
      env,
    })
    await waitFor('the outcome', () => holder.stdout !== '', { detail: () => holder.stderr })
    t.equal(holder.stdout, 'locked\n', outcome)
    check()
    await holder.kill()
  }
  const [own, ofLastRelease] = ['await lock(path)', "lockOpenFile(openSync(path, 'r'))"]
  await holding(own, () => t.strictSame([fromAfar(own), fromAfar(ofLastRelease)], ['FileLocked', 'held']))
  await holding(ofLastRelease, () => t.equal(fromAfar(own), 'FileLocked'))
  t.equal(fromAfar(`await lock(${JSON.stringify(directory)})`), 'locked', 'a directory cannot be opened for writing')
  chmodSync(directory, 0o755)
  chmodSync(path, 0o444)
  // The first call loads the binding, while the process may still read it.
  const asReader = `(lockOpenFile(-1), process.getuid() || process.seteuid(65534), ${own})`
  await holding(asReader, () => (chmodSync(path, 0o644), t.equal(fromAfar(own), 'FileLocked')))

  const server = await workbench.start('quorate', { env })
  await workbench.own(new GrpcClient(server.endpoint)).call('KV/Put', { key: Buffer.from('k') })
  const log = join(server.options.dataDir, 'member/wal')
  const segment = join(
    log,
    readdirSync(log).findLast((name) => name.endsWith('.wal'))!,
  )
  t.equal(fromAfar(`await lock(${JSON.stringify(segment)})`), 'FileLocked', 'the log of a member')
  await server.kill()
  await server.restart()
})

await t.test('at its quota a member raises NOSPACE, serves, and recovers', { skip: missingCompiler() }, async (t) => {
  const workbench = new Workbench(t)
  const dataDir = join(workbench.directory(), 'data')
  const server = await workbench.start('quorate', { dataDir, env: environmentWith(workbench, { QUOTA: dataDir }) })
  const client = workbench.own(new GrpcClient(server.endpoint))
  const value = Buffer.from(seededRandom().bytes(100_000))
  let keys = 0
  const put = async (): Promise<boolean> => {
    const { ok } = await client.attempt('KV/Put', { key: Buffer.from(`key${keys}`), value })
    if (ok) keys++
    return ok
  }
  const until = (what: string, check: () => Promise<boolean> | boolean, intervalMs: number) =>
    waitFor(what, check, { timeoutMs: 120_000, intervalMs, detail: () => server.log.slice(-4000) })
  const bytesOf = (path: string): number => Number.parseInt(execFileSync('du', ['-sB1', path], { encoding: 'utf8' }))
  await until('some data', async () => (await put()) && keys === 300, 0)
  await until('the reserve', () => bytesOf(join(dataDir, 'member/reserve')) > 25e6, 500)
  symlinkSync(String(bytesOf(dataDir) + 2e6), `${dataDir}.quota`)
  await until('a refusal', async () => !(await put()), 20)
  await until('the alarm', () => server.log.includes('NOSPACE'), 100)
  t.match(server.log, /the disk quota is exceeded/)
  await client.call('KV/DeleteRange', { key: Buffer.from('key0') })
  rmSync(`${dataDir}.quota`)
  const disarm = async (): Promise<void> => {
    const { alarms = [] } = await client.call<{ alarms?: object[] }>('Maintenance/Alarm')
    for (const alarm of alarms) await client.call('Maintenance/Alarm', { ...alarm, action: 'DEACTIVATE' })
  }
  await until('a write', () => disarm().then(put), 1000)
  await server.kill()
  await server.restart()
  const all = { key: Buffer.from('key'), range_end: Buffer.from('kez'), count_only: true }
  const { count } = await workbench.own(new GrpcClient(server.endpoint)).call<{ count: string }>('KV/Range', all)
  t.equal(Number(count), keys - 1)
})
