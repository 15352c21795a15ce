// Flips a byte in a table of LevelDB while the store is open. Nothing may pass its rows on, or rewrite them.
import { closeSync, openSync, readFileSync, readdirSync, rmSync, writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { clusterId, index, term } from '#src/base/index.ts'
import { type Backend, type BackendView, StoreFileCorrupt, silentLogger } from '#src/env/index.ts'
import { nodeFileSystem } from '#src/host/index.ts'
import { SwitchedBackend } from '#src/member/index.ts'
import { planEtcdFile } from '#src/member/snapshot/etcd-file.ts'
import { RowStreamReader, encodeRows } from '#src/member/snapshot/row-stream.ts'
import { openDiskStore } from '#src/storage/values/open-store.ts'
import { HandClock } from '#support/env.ts'
import { planTextFile } from '#support/member.ts'
import { keyFileText, testKey } from '#support/storage/encryption.ts'
import { GrpcClient } from '../support/grpc-client.ts'
import { waitFor } from '../support/wait.ts'
import { Workbench } from '../support/workbench.ts'

const HOUR_MS = 3600_000
/** Has no repetition, so that LevelDB's compression leaves it as it is. */
const PERMISSION = Buffer.from('/team-b/q7Zx41kWp')
const HEADER = { clusterId: clusterId(1n), index: index(1), term: term(1) }
/** Distance from the end of a table to the checksum of its index. A read does not notice a change there. */
const CHECKSUM_FROM_END = 49

const tablesIn = (directory: string): string[] =>
  readdirSync(directory).flatMap((name) => (name.endsWith('.ldb') ? join(directory, name) : []))

/** Changes the permission in place, or a checksum if the tables are encrypted. */
function flip(directory: string): void {
  const tables = tablesIn(directory)
  const path = tables.find((each) => readFileSync(each).includes(PERMISSION)) ?? tables[0]!
  const bytes = readFileSync(path)
  const at = bytes.includes(PERMISSION) ? bytes.indexOf(PERMISSION) + 6 : bytes.length - CHECKSUM_FROM_END
  const fd = openSync(path, 'r+')
  writeSync(fd, Buffer.of(bytes[at]! ^ 1), 0, 1, at)
  closeSync(fd)
}

async function openStore(t: Test) {
  const workbench = new Workbench(t)
  const directory = workbench.directory()
  const clock = new HandClock({ turns: 'process' })
  const seen = { corruptions: 0, rounds: 0 }
  const disk = await openDiskStore(directory, {
    fs: nodeFileSystem(),
    clock,
    logger: silentLogger,
    hintOf: ({ key }) => key,
    onCorruption: () => seen.corruptions++,
    onChecked: () => seen.rounds++,
  })
  const store = workbench.own(new SwitchedBackend(disk))
  await store.write([{ bucket: 'authRoles', key: Buffer.from('reader'), value: PERMISSION }])
  await store.sync()
  return { directory, clock, seen, store }
}

/** Passes the view to a receiver, and tells whether that has got a complete stream. */
async function isReceived(view: BackendView): Promise<boolean> {
  const reader = new RowStreamReader(() => undefined)
  try {
    for await (const chunk of encodeRows(view, HEADER)) reader.push(chunk)
  } catch (error) {
    if (!(error instanceof StoreFileCorrupt)) throw error
  }
  try {
    reader.finish()
    return true
  } catch {
    return false
  }
}

const USES: Record<string, (store: Backend) => Promise<boolean>> = {
  'a snapshot for a member': (store) => isReceived(store.view()),
  'a database for etcd': (store) =>
    planEtcdFile(store.view(), planTextFile, 1024, async () => undefined).then(Boolean, () => false),
  'a defragmentation': (store) =>
    store.reclaim().then(
      () => true,
      () => false,
    ),
}

for (const [name, succeeds] of Object.entries(USES)) {
  t.test(`${name} fails on a corrupt table, and leaves it for the next start`, async (t) => {
    const { directory, seen, store } = await openStore(t)
    t.same([await succeeds(store), seen.corruptions], [true, 0])
    flip(directory)
    t.same([await succeeds(store), seen.corruptions], [false, 1])
    await store.close()
    const options = { fs: nodeFileSystem(), clock: new HandClock(), logger: silentLogger, hintOf: () => Buffer.of() }
    await t.rejects(openDiskStore(directory, options), StoreFileCorrupt)
  })
}

t.test('a view verifies the tables that it reads, also once a compaction has replaced them', async (t) => {
  const { directory, store } = await openStore(t)
  const view = store.view()
  await view.verify!()
  await store.write([{ bucket: 'authRoles', key: Buffer.from('reader'), value: Buffer.of(1) }])
  await store.reclaim()
  flip(directory)
  t.ok(await isReceived(store.view()))
  t.notOk(await isReceived(view))
})

t.test('a table that has vanished is no corruption', { skip: process.platform === 'win32' }, async (t) => {
  const { directory, seen, store } = await openStore(t)
  for (const path of tablesIn(directory)) rmSync(path)
  t.same([await isReceived(store.view()), seen.corruptions], [true, 0])
})

t.test('the daily check finds a corrupt table', async (t) => {
  const { directory, clock, seen } = await openStore(t)
  const passTimeUntil = (what: string, isDone: () => boolean) =>
    waitFor(what, () => isDone() || clock.advance(HOUR_MS).then(isDone), { intervalMs: 0 })
  await passTimeUntil('two rounds', () => seen.rounds === 2)
  flip(directory)
  await passTimeUntil('the next round', () => seen.corruptions > 0 || seen.rounds > 2)
  t.same(seen, { corruptions: 1, rounds: 2 })
})

for (const isEncrypted of [false, true]) {
  t.test(`a member exits before a client has the snapshot, and recovers (encrypted: ${isEncrypted})`, async (t) => {
    const workbench = new Workbench(t)
    const keys = join(workbench.directory(), 'keys')
    writeFileSync(keys, keyFileText(testKey('a')), { mode: 0o600 })
    const server = await workbench.start('quorate', { flags: isEncrypted ? [`--quorate-encryption-keys=${keys}`] : [] })
    const clients = [new GrpcClient(server.endpoint), new GrpcClient(server.endpoint)] as const
    t.teardown(() => clients.forEach((client) => client.close()))
    await clients[0].call('Auth/RoleAdd', { name: 'reader' })
    await clients[0].call('Auth/RoleGrantPermission', { name: 'reader', perm: { key: PERMISSION } })
    await clients[0].call('Maintenance/Defragment')
    flip(join(server.options.dataDir, 'member/store'))
    await t.rejects(clients[0].collect('Maintenance/Snapshot', {}))
    if (!t.passing()) return
    t.equal((await server.exited).code, 1)
    // The snapshot reads the row while its table is verified, so either checksum may fail first.
    t.match(server.log, /\.ldb: corrupt block at offset|of the bucket authRoles is corrupt/)
    await server.restart()
    const { perm } = await clients[1].call<{ perm: { key: Buffer }[] }>('Auth/RoleGet', { role: 'reader' })
    t.equal(String(perm[0]!.key), String(PERMISSION))
  })
}
