// The times at which a member writes and removes etcd's database, and the log that it keeps for it.
//
// Runs: computing
import t from 'tap'
import { index, term } from '#src/base/index.ts'
import type { FileSystem } from '#src/env/index.ts'
import { writeDatabaseForEtcd } from '#src/member/index.ts'
import { REFRESH_LOG_BYTES } from '#src/server/import/refresh-schedule.ts'
import { planPlainFile } from '#src/storage/index.ts'
import { matches, rejects } from '#support/match.ts'
import { DATABASE, Disk, INTERVAL_MS, KEPT_FREE_BYTES, KeepingMember, PLACES, settled } from './kept-member.ts'

/** Returns a member whose file has three entries. */
const started = async (disk: Disk, interval?: { ms: undefined }): Promise<KeepingMember> => {
  const member = await KeepingMember.start(disk, interval)
  await member.write(3)
  await member.wait(1000)
  return member
}

for (const [ms, interval] of [
  [INTERVAL_MS, undefined],
  [30_000, { ms: undefined }],
] as const) {
  t.test(`the file is at most ${ms} ms old, and is written only after a change`, async (t) => {
    const disk = new Disk(1)
    const member = await started(disk, interval)
    await member.wait(3 * ms)
    t.same([member.captures, member.database.ageMs, await disk.indexOf()], [1, 0, 3])
    let oldestMs = 0
    for (let passed = 0; passed < 3 * ms; passed += 1000) {
      await member.write(1)
      member.clock.tick(1000)
      oldestMs = Math.max(oldestMs, member.database.ageMs)
      await settled()
    }
    t.ok(oldestMs > ms / 2 && oldestMs <= ms, `${oldestMs} ms`)
    t.equal(member.captures, 4)
  })
}

t.test('an idle member writes a deleted file again when it stops', async (t) => {
  const disk = new Disk(1)
  const member = await started(disk)
  await disk.fs.remove(DATABASE)
  await member.database.close()
  t.same([await disk.indexOf(), await disk.etcdProblem()], [3, undefined])
})

t.test('after a loss of files, a refresh rescues the data, but leaves the store alone', async (t) => {
  const disk = new Disk(1)
  const member = await started(disk)
  await member.write(3)
  member.hasLostFiles = async () => true
  member.backend.sync = async () => void t.fail('synced')
  await member.wait(INTERVAL_MS)
  await disk.crash()
  t.same([await disk.indexOf(), await disk.etcdProblem()], [6, undefined])
})

t.test('a refresh releases no log that a store without its journal needs', async (t) => {
  const disk = new Disk(1)
  const member = await started(disk)
  await member.write(20)
  await member.wait(INTERVAL_MS)
  await member.database.log.purge(1, 1)
  await disk.fs.remove(DATABASE)
  await disk.fs.syncDirectory(PLACES.snapDir)
  await disk.crash()
  disk.directories.loseJournals()
  t.equal((await KeepingMember.start(disk)).applied.index, 23)
})

t.test('a refresh without space does not sync the store', async (t) => {
  const disk = new Disk(1)
  const member = await started(disk)
  await member.write(3)
  member.backend.sync = async () => void t.fail('synced')
  disk.freeBytes = KEPT_FREE_BYTES - 1
  await member.wait(3000)
  t.equal(member.timesGivenUp, 1)
})

t.test('a restart reads the log from its checkpoint, and keeps what etcd needs', async (t) => {
  const disk = new Disk(1)
  const first = await started(disk)
  await first.write(20)
  await first.snapshotLog()
  await first.write(2)
  await disk.crash()
  disk.freeBytes = 0
  const member = await KeepingMember.start(disk)
  matches(t, member.recovered, { isCheckpoint: true, snapshot: { index: 23 }, entries: { length: 2 } })
  await member.snapshotLog()
  t.same([await disk.indexOf(), await disk.etcdProblem()], [3, undefined])
  disk.freeBytes = Infinity
  await member.wait(1000)
  await member.snapshotLog()
  t.same([await disk.indexOf(), await disk.etcdProblem()], [25, undefined], 'refreshes at once')
  t.ok((await disk.segments()) <= 2)
  t.notMatch((await disk.fs.list(PLACES.snapDir)).join(), 'checkpoint')
})

t.test('without space the file is removed, the log is released, and the file returns', async (t) => {
  const disk = new Disk(1)
  const member = await started(disk)
  await member.write(20)
  await member.snapshotLog()
  t.ok((await disk.segments()) > 6, 'the log is kept')
  disk.freeBytes = KEPT_FREE_BYTES - 1
  await member.wait(2000)
  t.equal(await disk.indexOf(), 3, 'outlasts two failures')
  await member.wait(1000)
  t.same([await disk.indexOf(), member.database.ageMs], [undefined, Infinity])
  t.equal(member.timesGivenUp, 1)
  await member.database.log.purge(1, 1)
  t.ok((await disk.segments()) <= 2)
  await member.write(20)
  await member.snapshotLog()
  t.ok((await disk.segments()) <= 2, 'and stays short')
  disk.freeBytes = Infinity
  await member.wait(INTERVAL_MS)
  t.same([await disk.indexOf(), await disk.etcdProblem()], [43, undefined])
})

t.test('a write checks the free space before and while it runs, and reports path and bytes', async (t) => {
  const value = new Uint8Array(17 * 1024 * 1024)
  const rows = {
    async *scan(bucket: string) {
      if (bucket === 'authRoles') yield [{ key: Buffer.from('large'), value }]
    },
  }
  const fs = Object.create(null) as FileSystem
  let written = 0
  const file = { write: async (bytes: Uint8Array) => void (written += bytes.length), close: async () => undefined }
  const nothing = async (): Promise<void> => undefined
  Object.assign(fs, { makeDirectory: nothing, remove: nothing, open: async () => file })
  for (const free of [[5], [Infinity, 5]]) {
    const isAtStart = free.length === 1
    const write = { fs, planFile: planPlainFile, freeBytes: async () => free.shift()!, reserveBytes: 700 }
    const message =
      /^\/snap\/db needs 178\d{5} bytes, and 700 bytes must stay free for the log, but the disk has \d+ bytes/
    await rejects(t, writeDatabaseForEtcd(write, '/snap', rows), message)
    t.equal(written === 0, isAtStart)
  }
})

t.test('a refresh yields after each half millisecond of work', async (t) => {
  const disk = new Disk(1)
  const member = await started(disk)
  await member.write(1)
  member.clock.lookMs = 1
  member.clock.tick(INTERVAL_MS)
  await settled()
  let rests = 0
  for (; rests < 100 && (await disk.indexOf()) === 3; rests++) await member.wait(1)
  t.ok(rests > 3 && rests < 100, `${rests} rests`)
})

t.test('a long log starts a refresh early, and removes a file whose refresh does not end', async (t) => {
  const disk = new Disk(1)
  const member = await started(disk)
  /** Counts as appended; the log itself refuses an entry after a gap. */
  const grow = (length: number): void => {
    const entry = { type: 0, term: term(1), index: index(1000), data: { length } as Uint8Array }
    t.throws(() => member.database.log.append(undefined, [entry]), /follows entry/)
  }
  await member.write(1)
  grow(REFRESH_LOG_BYTES)
  await member.wait(1000)
  t.equal(await disk.indexOf(), 4)
  let goOn = (): void => undefined
  member.captureDelay = new Promise((resolve) => (goOn = resolve))
  await member.write(1)
  grow(REFRESH_LOG_BYTES)
  await member.wait(1000)
  grow(3 * REFRESH_LOG_BYTES)
  await member.wait(1000)
  goOn()
  await settled()
  t.same([member.captures, await disk.indexOf()], [3, undefined])
  t.equal(member.timesGivenUp, 1)
})

t.test(
  'a file that is no longer needed is removed, at startup or later; if that is unknown, it is kept current',
  async (t) => {
    for (const restarts of [false, true]) {
      const disk = new Disk(1)
      let member = await started(disk)
      const change = async (wish: Disk['wish']): Promise<void> => {
        if (restarts) await disk.crash()
        disk.wish = wish
        if (restarts) member = await KeepingMember.start(disk)
        else await member.wait(1000)
      }
      await change(undefined)
      await member.write(20)
      await member.wait(INTERVAL_MS)
      t.equal(await disk.indexOf(), 23)
      await member.write(20)
      await member.snapshotLog()
      await change({ keep: false, reason: 'test' })
      t.equal(await disk.indexOf(), undefined)
      await member.database.log.purge(1, 1)
      t.ok((await disk.segments()) <= 2)
      await member.stop()
      t.notMatch((await disk.fs.list(PLACES.snapDir)).join(), /db|checkpoint/)
    }
  },
)

t.test('startup removes a file that is older than the log', async (t) => {
  const disk = new Disk(1)
  const first = await started(disk)
  const old = disk.fs.content(DATABASE)
  await first.write(5)
  await first.stop()
  disk.fs.replace(DATABASE, old)
  disk.freeBytes = 0
  await KeepingMember.start(disk)
  t.equal(await disk.indexOf(), undefined)
})

/** Reports whether the member would be ready without any timer. */
const isReady = (member: KeepingMember): Promise<boolean> =>
  Promise.race([member.database.firstFile().then(() => true), settled().then(() => false)])

t.test('a joining member is ready once it has the file, or has failed to write it', async (t) => {
  for (const freeBytes of [Infinity, 0]) {
    const disk = new Disk(1)
    disk.wish = undefined
    const member = await KeepingMember.start(disk)
    await member.receive(10)
    t.ok(await isReady(member), 'wants no file')
    // The snapshot has shown that the other members run etcd.
    disk.wish = { keep: true, reason: 'test' }
    disk.freeBytes = freeBytes
    let goOn = (): void => undefined
    member.captureDelay = new Promise((resolve) => (goOn = resolve))
    t.notOk(await isReady(member))
    goOn()
    t.ok(await isReady(member))
    t.same([await disk.indexOf(), member.timesGivenUp], freeBytes > 0 ? [10, 0] : [undefined, 1])
  }
})

t.test('a member that restarts does not wait for the file', async (t) => {
  const disk = new Disk(1)
  disk.wish = undefined
  await (await started(disk)).stop()
  const member = await KeepingMember.start(disk)
  disk.wish = { keep: true, reason: 'test' }
  member.captureDelay = new Promise(() => undefined)
  t.ok(await isReady(member))
})

t.test('a downgrade refreshes the file at once, and the storage version waits for it', async (t) => {
  for (const [kept, keep, freeBytes, at] of [
    [true, true, Infinity, 4],
    [false, true, Infinity, 4],
    [true, true, 0, undefined],
    [false, false, Infinity, undefined],
  ] as const) {
    const disk = new Disk(1)
    disk.wish = { keep: kept, reason: 'test' }
    disk.membership.clusterVersion = '3.7.0'
    const member = await started(disk)
    Object.assign(disk.membership, { clusterVersion: '3.6.0', downgradeTarget: '3.6.0' })
    Object.assign(disk, { freeBytes, wish: { keep, reason: 'test' } })
    await member.write(1)
    t.equal(member.database.storageVersion, '3.7.0')
    await member.wait(freeBytes > 0 ? 1000 : 3000)
    t.same([member.database.storageVersion, await disk.indexOf()], ['3.6.0', at])
    const { captures } = member
    await member.wait(3000)
    t.equal(member.captures, captures, 'once')
  }
})
