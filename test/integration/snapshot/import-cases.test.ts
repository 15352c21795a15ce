// Hand-made directories of etcd: those that cannot be imported, with the reason and the remedy; and rare ones that can.
import t from 'tap'
import { EMPTY_BYTES, type MemberId, index, term } from '#src/base/index.ts'
import { seededRandom } from '#support/base.ts'
import { Store } from '#src/core/mvcc/index.ts'
import { type Bucket, type LogEntry, silentLogger } from '#src/env/index.ts'
import { appliedRows } from '#support/member/snapshot.ts'
import { appliedIndexOf, openNewestStore } from '#src/member/snapshot/stores.ts'
import {
  IDS,
  type Rows,
  WAL_OPTIONS,
  databaseOf,
  metaRows,
  directoriesIn,
  writeDirectory,
} from '#support/server/import.ts'
import { quickClock } from '#support/env.ts'
import { rejects } from '#support/match.ts'
import { clusterVersionRequest } from '#src/member/requests.ts'
import { openVersionMark } from '#src/server/import/index.ts'
import { etcdserverpb, mvccpb } from '#src/proto/index.ts'
import { encodeMemberRow, encodeMetaRows, encodeRevisionKey, encodeV2Store, openWal } from '#src/storage/index.ts'
import { SimFileSystem } from '../../support/sim-file-system.ts'
import { runDiskSteps } from '../../support/disk-steps.ts'
import { SimDirectories } from '../../support/sim-directories.ts'

const PLACES = directoriesIn('/data/member')

/** Entries 1 to 6; the database lacks the last one. */
const log = (): LogEntry[] =>
  [1, 2, 3, 4, 5, 6].map((at) => ({ type: 0, term: term(1), index: index(at), data: EMPTY_BYTES }))

const world = async (rows: Rows, entries: readonly LogEntry[] | undefined) => {
  const random = seededRandom(1)
  const fs = new SimFileSystem({ random })
  const directories = new SimDirectories(fs, { clock: quickClock(), random })
  await writeDirectory(fs, PLACES, await databaseOf(rows), entries)
  const progress = { count: 0 }
  const start = (): Promise<void> => runDiskSteps(PLACES, fs, directories, { onProgress: () => progress.count++ })
  return { fs, directories, start, progress }
}

const row = (bucket: Bucket, key: string, value: string | Uint8Array): Rows => ({
  meta: metaRows(5, '3.6.0'),
  [bucket]: [{ key: Buffer.from(key), value: Buffer.from(value) }],
})

const whole: Rows = { meta: metaRows(5, '3.6.0') }

const CASES: readonly [string, Rows, LogEntry[] | undefined, RegExp][] = [
  ['no log', whole, undefined, /there is no log in .*\/wal\. .*--wal-dir.*quorate snapshot restore/],
  ['a log that ends before', { meta: metaRows(7, '3.6.0') }, log(), /up to entry 7, but the log holds entries 0 to 6/],
  ['a damaged downgrade', row('cluster', 'downgrade', '{"enabled":true}'), log(), /"cluster", .* without a version/],
  ['a newer version', row('cluster', 'clusterVersion', '3.8.0'), log(), /version 3\.8\.0, .* newer .* 3\.7\.3/],
  ['a damaged user', row('authUsers', 'ann', 'x'), log(), /member\/snap\/db: bucket "authUsers", key 616e6e/],
]

t.test('refuses data that cannot be kept unchanged', async (t) => {
  for (const [name, rows, entries, message] of CASES) {
    const { fs, directories, start } = await world(rows, entries)
    const before = Buffer.from(fs.content(`${PLACES.snapDir}/db`))
    await rejects(t, start(), { message }, name)
    t.ok(before.equals(fs.content(`${PLACES.snapDir}/db`)), 'the database is there')
    t.same(await directories.list(), [], 'and no store')
    t.equal(fs.locks, 0)
  }
})

t.test('authentication stays on', async (t) => {
  const { directories, start } = await world(row('auth', 'authEnabled', Uint8Array.of(1)), log())
  await start()
  const { backend } = await openNewestStore({ directories, logger: silentLogger })
  t.same(backend.get('auth', Buffer.from('authEnabled')), Buffer.of(1))
})

t.test('each part of the revisions counts as progress', async (t) => {
  const kv = Object.assign(new mvccpb.KeyValue(), {
    key: Buffer.from('k'),
    createRevision: 2,
    modRevision: 2,
    version: 1,
  })
  const rows: Rows = {
    ...whole,
    key: [{ key: encodeRevisionKey(2, 0, false), value: mvccpb.KeyValueCodec.encode(kv) }],
  }
  const { start, progress } = await world(rows, log())
  await start()
  t.equal(progress.count, 1)
})

t.test('the revision does not go back if etcd crashed while it compacted its last one, a deletion', async (t) => {
  const meta = encodeMetaRows({ consistentIndex: index(5), term: term(1), scheduledCompactRevision: 3 })
  const { directories, start } = await world({ meta }, log())
  await start()
  const { backend } = await openNewestStore({ directories, logger: silentLogger })
  const store = await Store.open(backend, { clock: quickClock(), logger: silentLogger, onFailure: t.threw })
  t.equal(store.revision, 3)
  await store.close()
})

t.test('a downgrade continues', async (t) => {
  const json = '{"target-version":"3.6.0","enabled":true}'
  const { directories, start } = await world(row('cluster', 'downgrade', json), log())
  await start()
  const { backend } = await openNewestStore({ directories, logger: silentLogger })
  t.equal(Buffer.from(backend.get('cluster', Buffer.from('downgrade'))!).toString(), json)
})

t.test('holds the cluster version at the end of the log, unless etcd has never run on it', async (t) => {
  const raise = etcdserverpb.InternalRaftRequestCodec.encode(clusterVersionRequest('3.6.0'))
  for (const [name, version, lastTerm, data, held] of [
    ['restored', '3.5.0', 1, EMPTY_BYTES, undefined],
    ['has run', '3.5.0', 2, EMPTY_BYTES, '3.5.0'],
    ['the database lags', '3.5.0', 2, raise, '3.6.0'],
    ['not agreed yet', '3.0.0', 2, EMPTY_BYTES, undefined],
  ] as const) {
    for (const isAgain of [false, true]) {
      const entries = [...log(), { type: 0, term: term(lastTerm), index: index(7), data }]
      const { fs, directories, start } = await world(row('cluster', 'clusterVersion', version), entries)
      if (isAgain) await (await directories.open('store')).write(appliedRows(index(4), 1))
      await start()
      t.equal((await openVersionMark(fs, PLACES.memberDir)).version, held, name)
    }
  }
})

t.test('an etcd that never started has nothing to import', async (t) => {
  const { fs, directories, start } = await world({}, undefined)
  await start()
  t.same(await directories.list(), [])
  t.same(await fs.list(PLACES.memberDir), ['db.unused', 'snap'])
})

t.test('replaces a store that was never written to', async (t) => {
  const { directories, start } = await world(whole, log())
  await (await directories.open('store')).close()
  await start()
  t.equal(appliedIndexOf((await openNewestStore({ directories, logger: silentLogger })).backend), 5)
})

t.test('if a store exists too, the state with more log entries wins', async (t) => {
  const roles = (name: string) => [
    { key: Buffer.from(name), value: Buffer.concat([Buffer.of(0x0a, name.length), Buffer.from(name)]) },
  ]
  const stateAfter = async (at: number, itsTerm: number): Promise<string> => {
    const { fs, directories, start } = await world({ ...whole, authRoles: roles('database') }, log())
    const store = await directories.open('store')
    await store.write([
      ...appliedRows(index(at), itsTerm),
      ...roles('store').map((row) => ({ bucket: 'authRoles' as const, ...row })),
    ])
    try {
      await start()
    } catch (error) {
      t.ok(await fs.exists(`${PLACES.snapDir}/db`))
      t.same(await directories.list(), ['store'])
      return (error as Error).message
    }
    const { backend } = await openNewestStore({ directories, logger: silentLogger })
    t.equal((await directories.list()).length, 1)
    const names: string[] = []
    for await (const slice of backend.scan('authRoles', EMPTY_BYTES, undefined)) {
      names.push(...slice.map(({ key }) => Buffer.from(key).toString()))
    }
    return names.join()
  }
  t.equal(await stateAfter(4, 1), 'database', 'etcd has gone on')
  t.equal(await stateAfter(5, 1), 'store')
  t.equal(await stateAfter(6, 1), 'store')
  t.match(await stateAfter(7, 1), /two states of this member: .*entry 7, .*entry 5/, 'the store is of another log')
  t.match(await stateAfter(4, 2), /two states of this member: .*entry 4, .*entry 5/)
})

const MEMBER = { id: IDS.memberId, peerUrls: ['http://new'], isLearner: false, name: 'm', clientUrls: [] }

t.test('a snapshot of 3.6 or later, restored by 3.4, has the members of the restore', async (t) => {
  const old = { ...MEMBER, id: 7n as MemberId, peerUrls: ['http://old'] }
  const rows = { meta: metaRows(5, '3.7.0'), members: [encodeMemberRow(old)] }
  const { fs, directories, start } = await world(rows, log())
  const { wal } = await openWal(fs, PLACES.walDir, PLACES.snapDir, WAL_OPTIONS)
  const confState = { voters: [IDS.memberId], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false }
  const data = encodeV2Store({ members: [MEMBER], removed: [], clusterVersion: undefined })
  await wal.saveSnapshot({ index: index(5), term: term(1), confState, data })
  await wal.close()
  await start()
  const { backend } = await openNewestStore({ directories, logger: silentLogger })
  t.match(Buffer.from(backend.get('members', Buffer.from('1'))!).toString(), /http:\/\/new/)
  t.equal(backend.get('members', Buffer.from('7')), undefined, 'the old cluster is gone')
})

t.test("uses a database received from a leader when the log begins after the member's own database", async (t) => {
  const old = { ...MEMBER, peerUrls: ['http://old'] }
  const { fs, directories, start } = await world({ meta: metaRows(2), members: [encodeMemberRow(old)] }, log())
  const { wal } = await openWal(fs, PLACES.walDir, PLACES.snapDir, WAL_OPTIONS)
  const confState = { voters: [IDS.memberId], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false }
  const data = encodeV2Store({ members: [MEMBER], removed: [], clusterVersion: '3.5.0' })
  await wal.saveSnapshot({ index: index(5), term: term(1), confState, data })
  await wal.close()
  await rejects(t, start(), {
    message: /begins after entry 5, but .*db ends at entry 2, and .*0005\.snap\.db is missing/,
  })

  const received = await fs.open(`${PLACES.snapDir}/0000000000000005.snap.db`, 'create')
  await received.write(await databaseOf({ meta: metaRows(5), members: [encodeMemberRow(old)] }), 0)
  await received.close()
  await start()
  const { backend } = await openNewestStore({ directories, logger: silentLogger })
  t.equal(appliedIndexOf(backend), 5)
  t.match(Buffer.from(backend.get('members', Buffer.from('1'))!).toString(), /http:\/\/new/, 'as the .snap file says')
  t.equal(Buffer.from(backend.get('cluster', Buffer.from('clusterVersion'))!).toString(), '3.5.0')
  t.same(await fs.list(`${PLACES.memberDir}/etcd/member/snap`), [
    '0000000000000001-0000000000000005.snap',
    '0000000000000005.snap.db',
    'db',
  ])
  t.same(await fs.list(PLACES.snapDir), ['0000000000000001-0000000000000005.snap'])
})
