// Corrupts rows as a compaction of LevelDB leaves them after a flipped bit: wrong, in a table with valid checksums.
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { EMPTY_BYTES } from '#src/base/index.ts'
import type { BackendRow, Bucket } from '#src/env/index.ts'
import { LevelBackend } from '#src/storage/leveldb/index.ts'
import { containing, matches } from '#support/match.ts'
import { keysFlag } from '../integration/encryption/secrets.ts'
import { GrpcClient } from '../support/grpc-client.ts'
import { frequentCommand } from '../support/quorate-command.ts'
import { Workbench } from '../support/workbench.ts'

const PERMISSION = Buffer.from('/team-b/')
const LEASE = '7'

type Change = (row: BackendRow) => BackendRow

const flipped: Change = (row) => {
  const value = Buffer.from(row.value!)
  value[value.length - 6]! ^= 1
  return { ...row, value }
}
const lost: Change = (row) => ({ ...row, value: undefined })

async function changeFirstRow(dataDir: string, bucket: Bucket, change: Change): Promise<void> {
  const level = await LevelBackend.open(join(dataDir, 'member/store'))
  for await (const [row] of level.scan(bucket, EMPTY_BYTES, undefined)) {
    await level.write([change({ bucket, ...row! })])
    break
  }
  await level.reclaim()
  await level.close()
}

/** Returns a stopped member with a role, a lease and a key. */
async function stoppedMember(t: Test, flagsOf: (directory: string) => string[]) {
  const workbench = new Workbench(t)
  const flags = flagsOf(workbench.directory())
  const server = await workbench.start('quorate', { flags })
  const client = workbench.own(new GrpcClient(server.endpoint))
  await client.call('Auth/RoleAdd', { name: 'reader' })
  await client.call('Auth/RoleGrantPermission', { name: 'reader', perm: { key: PERMISSION } })
  await client.call('Lease/LeaseGrant', { ID: LEASE, TTL: 3600 })
  await client.call('KV/Put', { key: Buffer.from('k'), lease: LEASE })
  return { workbench, server, client, flags, dataDir: server.options.dataDir }
}

for (const isEncrypted of [false, true]) {
  t.test(`verify fails, and a start rebuilds the store (encrypted: ${isEncrypted})`, async (t) => {
    const member = await stoppedMember(t, (directory) => (isEncrypted ? [keysFlag(directory, 'a')] : []))
    const { workbench, server, flags, dataDir } = member
    const cases = [
      ['authRoles', flipped, 'of the bucket authRoles is corrupt'],
      ['authRoles', lost, 'the bucket authRoles lacks a row'],
      ['lease', flipped, 'of the bucket lease is corrupt'],
    ] as const
    for (const [bucket, change, message] of cases) {
      await server.terminate()
      await changeFirstRow(dataDir, bucket, change)
      const { code, stdout, stderr } = await frequentCommand(workbench, ['verify', '--data-dir', dataDir, ...flags])
      matches(t, { code, text: stdout + stderr }, { code: 1, text: containing(message) })
      // A start reads the leases only once the store is open. It exits then, as for a corrupt value.
      if (bucket === 'lease') await t.rejects(server.restart(), new RegExp(message))
      await server.restart()
      t.match(server.log, new RegExp(`set a damaged store aside.*${message}`))
      const client = workbench.own(new GrpcClient(server.endpoint))
      matches(t, await client.call('Auth/RoleGet', { role: 'reader' }), { perm: [{ key: PERMISSION }] })
      matches(t, await client.call('Lease/LeaseTimeToLive', { ID: LEASE }), { grantedTTL: '3600' })
    }
  })
}

t.test('a salvage leaves a corrupt row out, says so, and keeps the others', async (t) => {
  const { workbench, server, client, dataDir } = await stoppedMember(t, () => [])
  await client.call('Auth/UserAdd', { name: 'root', password: 'secret' })
  await client.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
  await client.call('Auth/AuthEnable')
  await server.terminate()
  const cases = [
    ['authRoles', /bucket authRoles is corrupt: a corrupt row is left out/],
    ['lease', /bucket lease is corrupt: a corrupt row is left out; the keys of that lease do not expire/],
    ['authUsers', /authentication is on; the new password of root is in/],
    ['meta', /bucket meta is corrupt: leases, users, roles and the last writes are lost/],
  ] as const
  for (const [bucket, message] of cases) {
    const [copy, file] = [workbench.directory(), join(workbench.directory(), 'salvaged.db')]
    // Leave the log out, from which the salvage would rebuild the whole store.
    cpSync(join(dataDir, 'member/store'), join(copy, 'member/store'), { recursive: true })
    await changeFirstRow(copy, bucket, flipped)
    const result = await frequentCommand(workbench, ['snapshot', 'save', file, `--data-dir=${copy}`, '--salvage'])
    matches(t, result, { code: 3, stdout: message })
    const bytes = readFileSync(file)
    t.equal(bytes.includes('reader'), bucket === 'lease' || bucket === 'authUsers', `${bucket}: the role`)
    t.ok(bytes.includes('authEnabled\x01'), `${bucket}: authentication`)
  }
})
