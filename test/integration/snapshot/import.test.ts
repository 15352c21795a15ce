// Writes random histories to real etcd, and starts quorate on its data directory after a clean stop and after SIGKILL:
// the whole state must equal that of etcd. A snapshot then moves it back to etcd; etcd 3.7 continues in place.
//
//   OPERATIONS=50000 SEED=7    number of operations, and seed
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { verifySync } from '@node-rs/bcrypt'
import t, { type Test } from 'tap'
import { EMPTY_BYTES } from '#src/base/index.ts'
import { seededRandom, type SeededRandom } from '#support/base.ts'
import { nodeFileSystem } from '#src/host/index.ts'
import { authpb } from '#src/proto/index.ts'
import { BboltReader, type LeafRow, fileSource } from '#src/storage/index.ts'
import { Generator, newWorld } from '../../compat/differential/generator.ts'
import { GrpcSide, type Side, runHistory } from '../../compat/differential/history.ts'
import { type Operation, write } from '../../compat/differential/operation.ts'
import { openStoreIn } from '../../support/disk-store.ts'
import { etcdctl } from '../../support/etcdctl.ts'
import { GrpcClient, type Outcome } from '../../support/grpc-client.ts'
import { missingReference, type ReferenceVersion } from '../../support/reference-etcd.ts'
import { mustFindTool } from '../../support/repository.ts'
import type { Server } from '../../support/server.ts'
import { Workbench } from '../../support/workbench.ts'
import { type Facts, factsOf } from './facts.ts'

const operationCount = Number(process.env.OPERATIONS ?? 1500)
/** Low, so that the log is compacted within the history, as in a member that runs for long. */
const SNAPSHOT_COUNT = 400
/** The last operations keep the revisions that will be compared. */
const NOT_COMPACTED = 400
const FLAGS = ['--unsafe-no-fsync', '--heartbeat-interval=20', '--election-timeout=200', '--bcrypt-cost=4']
const ETCD_FLAGS = [...FLAGS, `--snapshot-count=${SNAPSHOT_COUNT}`]
const PASSWORDS = ['secret', 'other']
const AUTH_BUCKETS = ['auth', 'authUsers', 'authRoles'] as const

t.setTimeout(0)

const NAMES = ['ann', 'bob', 'cho', 'root']

/** Changes of users and roles, most of which are valid. */
const authChange = (random: SeededRandom): Operation => {
  const [user, role] = [random.pick(NAMES), random.pick(NAMES)]
  const key = Buffer.from(random.pick(['a', 'b', 'k/']))
  const range_end = random.chance(50) ? Buffer.from('z') : Buffer.alloc(0)
  return random.weighted<Operation>([
    [4, write('Auth/UserAdd', { name: user, password: PASSWORDS[0] })],
    [2, write('Auth/UserAdd', { name: user, options: { no_password: true } })],
    [1, write('Auth/UserDelete', { name: user })],
    [1, write('Auth/UserChangePassword', { name: user, password: PASSWORDS[1] })],
    [5, write('Auth/UserGrantRole', { user, role })],
    [2, write('Auth/UserRevokeRole', { name: user, role })],
    [4, write('Auth/RoleAdd', { name: role })],
    [1, write('Auth/RoleDelete', { role })],
    [6, write('Auth/RoleGrantPermission', { name: role, perm: { permType: random.below(3), key, range_end } })],
    [2, write('Auth/RoleRevokePermission', { role, key, range_end })],
  ])
}

/** Uses real etcd on both sides, without a comparison. */
const alone = (client: GrpcClient): { side: Side; echo: Side } => {
  const side = new GrpcSide(client)
  const answers = new Map<Operation, Promise<Outcome<object>>>()
  return {
    side: {
      answer: (operation) => {
        const answer = side.answer(operation)
        answers.set(operation, answer)
        return answer
      },
    },
    echo: {
      answer: (operation) => {
        const answer = answers.get(operation)!
        answers.delete(operation)
        return answer
      },
    },
  }
}

const playHistory = async (client: GrpcClient): Promise<void> => {
  const random = seededRandom()
  const world = newWorld()
  const generator = new Generator(random, world)
  function* drawn(): globalThis.Generator<Operation, undefined> {
    for (let i = 0; i < operationCount; i++) {
      const operation = i % 25 === 24 ? authChange(random) : generator.next()
      if (operation.method !== 'KV/Compact' || i < operationCount - NOT_COMPACTED) yield operation
    }
    return undefined
  }
  const { side, echo } = alone(client)
  const found = await runHistory(side, echo, drawn(), (_, outcome) => outcome, world)
  if (found !== undefined) throw new Error(found.difference)
}

type Rows = Record<string, string[]>
/** Replaying a log of etcd 3.4 creates new hashes: there the password is compared, not its hash. */
type TextOf = (bucket: string, row: LeafRow) => string

const exactly: TextOf = (_, { key, value }) => `${Buffer.from(key).toString()}: ${Buffer.from(value).toString('hex')}`

const withPasswords: TextOf = (bucket, row) => {
  if (bucket !== 'authUsers') return exactly(bucket, row)
  const user = authpb.UserCodec.decode(row.value, 0, row.value.length)
  const hash = Buffer.from(user.password).toString()
  user.password = Buffer.from(hash === '' ? 'none' : (PASSWORDS.find((password) => verifySync(password, hash)) ?? hash))
  return exactly(bucket, { key: row.key, value: authpb.UserCodec.encode(user) })
}

const authInDatabase = async (dataDir: string, format: TextOf): Promise<Rows> => {
  const path = join(dataDir, 'member/snap/db')
  const file = await nodeFileSystem().open(path, 'read')
  const rows: Rows = {}
  const database = await BboltReader.open(await fileSource(path, file))
  for (const bucket of AUTH_BUCKETS) {
    rows[bucket] = []
    for await (const slice of database.bucket(bucket)?.scan() ?? []) {
      rows[bucket].push(...slice.map((row) => format(bucket, row)))
    }
  }
  await file.close()
  return rows
}

const authInStore = async (dataDir: string, format: TextOf): Promise<Rows> => {
  const backend = await openStoreIn(join(dataDir, 'member/store'))
  const rows: Rows = {}
  for (const bucket of AUTH_BUCKETS) {
    rows[bucket] = []
    for await (const slice of backend.scan(bucket, EMPTY_BYTES, undefined)) {
      rows[bucket].push(...slice.map((row) => format(bucket, row)))
    }
  }
  await backend.close()
  return rows
}

const ask = async (server: Server): Promise<Facts> => {
  const client = new GrpcClient(server.endpoint)
  const facts = await factsOf(client)
  client.close()
  return facts
}

/** etcd 3.4.23 refuses to hash at the compact revision. */
const onlyHashed = (found: Facts, expected: Facts): Facts => ({
  ...found,
  hashes: Object.fromEntries(Object.entries(found.hashes).filter(([revision]) => revision in expected.hashes)),
})

/** Makes some last changes, stops `etcd` with `signal`, and imports a copy of its directory. */
async function stopAndImport(
  t: Test,
  etcd: Server,
  version: ReferenceVersion,
  signal: 'SIGKILL' | 'SIGTERM',
): Promise<void> {
  const workbench = new Workbench(t)
  const directory = workbench.directory()
  const [dataDir, copy] = [join(directory, 'data'), join(directory, 'copy')]
  const client = workbench.own(new GrpcClient(etcd.endpoint))
  for (let i = 0; i < 20; i++) await client.attempt('Auth/UserAdd', { name: `${signal}${i}`, password: PASSWORDS[0] })
  for (let i = 0; i < 5; i++) await client.call('KV/Put', { key: Buffer.from(`last${i}`), value: Buffer.from(signal) })
  if (signal === 'SIGTERM') await etcd.terminate()
  else await etcd.kill()
  for (const path of [dataDir, copy]) cpSync(etcd.options.dataDir, path, { recursive: true })

  const again = await workbench.start('reference', { version, dataDir: copy, flags: ETCD_FLAGS })
  const expected = await ask(again)
  await again.terminate()
  const subject = await workbench.start('quorate', { dataDir, flags: FLAGS })
  const found = await ask(subject)
  t.ok(Object.keys(expected.hashes).length > 1, `${Object.keys(expected.hashes).length} revisions are hashed`)
  t.same(onlyHashed(found, expected), expected)
  await subject.terminate()
  const format = version === '3.4' ? withPasswords : exactly
  t.same(await authInStore(dataDir, format), await authInDatabase(copy, format), 'users and roles')

  await subject.restart()
  t.same(await ask(subject), found, 'after another start')
  if (version === '3.7') {
    await subject.terminate()
    const back = await workbench.start('reference', { version, dataDir, flags: ETCD_FLAGS })
    t.same(await ask(back), found, 'back in etcd, in place')
    await back.terminate()
    t.same(await authInDatabase(dataDir, format), await authInStore(dataDir, format), 'users and roles')
    return
  }
  if (signal === 'SIGTERM') return

  const snapshot = join(directory, 'snapshot.db')
  t.equal((await etcdctl(subject.endpoint, ['snapshot', 'save', snapshot])).code, 0)
  const back = join(directory, 'back')
  const restore = workbench.spawn(mustFindTool('etcdutl', '3.5'), ['snapshot', 'restore', snapshot, '--data-dir', back])
  t.equal((await restore.exited).code, 0)
  const older = await workbench.start('reference', { version: '3.5', dataDir: back, flags: FLAGS })
  const { members: _, ...returned } = await ask(older)
  const { members: __, ...sent } = found
  t.same(returned, sent, 'back in etcd 3.5')
}

for (const version of ['3.4', '3.5.16', '3.7'] as const) {
  t.test(`imports etcd ${version}`, { skip: missingReference(version) }, async (t) => {
    const workbench = new Workbench(t)
    const etcd = await workbench.start('reference', { version, flags: ETCD_FLAGS })
    await playHistory(workbench.own(new GrpcClient(etcd.endpoint)))
    await t.test('stopped by SIGKILL', (t) => stopAndImport(t, etcd, version, 'SIGKILL'))
    await etcd.restart()
    await t.test('stopped by SIGTERM', (t) => stopAndImport(t, etcd, version, 'SIGTERM'))
  })
}
