// `backup verify --replay` on archives with right checksums and wrong contents, and on those of real archivers.
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { Archive, DirectoryStore, replayArchive } from '#src/backup/archive/index.ts'
import { fullSnapshotName, logName } from '#src/backup/archive/names.ts'
import { encodeRecord, encodeStartRecord, RecordKind } from '#src/backup/archive/records.ts'
import { bucketOf, asSnapshotStream, saveSnapshot } from '#src/backup/snapshot/index.ts'
import { nodeFileSystem } from '#src/host/index.ts'
import { etcdserverpb, mvccpb } from '#src/proto/index.ts'
import { encodeRevisionKey, planSnapshotFile } from '#src/storage/index.ts'
import { runSeed, seededRandom } from '#support/base.ts'
import { keysFlag } from '../encryption/secrets.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { PACKAGE } from '../../support/program.ts'
import { frequentCommand, quorateCommand } from '../../support/quorate-command.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { onTerminal } from '../../support/terminal.ts'
import { Workbench } from '../../support/workbench.ts'
import { waitFor } from '../../support/wait.ts'
import { Archivers } from './archivers.ts'
import { Model } from './model.ts'
import { ModelTraffic } from './traffic.ts'

const workbench = new Workbench(t)
const verify = (from: string, ...flags: string[]) =>
  frequentCommand(workbench, ['backup', 'verify', `--from=${from}`, ...flags])
const replaysIn = (stdout: string): string[] => [...stdout.matchAll(/^replay .*?: (.*)$/gm)].map(([, text]) => text!)

/** A change without a value is a deletion. */
interface Change {
  readonly key: string
  readonly modRevision: number
  readonly value?: string
  readonly createRevision?: number
  readonly version?: number
  readonly lease?: bigint
}

const SPAN = '0000000a'
const ODD_KEY = 'gone\x1b[2J\n'
const put = (modRevision: number, key: string): Change => ({
  key,
  modRevision,
  value: 'secret',
  createRevision: 2,
  version: 1,
})
const HISTORY: readonly Change[] = [
  ...['/registry/a', ODD_KEY, 'b', 'c'].map((key) => put(2, key)),
  ...['c', 'd', 'e'].map((key) => put(3, key)),
  ...[ODD_KEY, 'b'].map((key) => ({ key, modRevision: 4 })),
  put(5, 'f'),
  put(6, 'g'),
]
const LOGGED = HISTORY.filter(({ modRevision }) => modRevision > 2)
const without = (key: string): Change[] => LOGGED.filter((change) => change.key !== key)
const altered = (fields: Partial<Change>): Change[] =>
  LOGGED.map((change) => (change.key === 'd' ? { ...change, ...fields } : change))

const keyValueOf = ({ key, value = '', ...rest }: Change): Uint8Array =>
  mvccpb.KeyValueCodec.encode(
    Object.assign(new mvccpb.KeyValue(), rest, { key: Buffer.from(key), value: Buffer.from(value) }),
  )

const writeFull = async (directory: string, revision: number, history = HISTORY, timeMs = 0): Promise<void> => {
  const rows = history
    .filter(({ modRevision }) => modRevision <= revision)
    .map((change, i) => ({
      key: encodeRevisionKey(change.modRevision, i, change.value === undefined),
      value: keyValueOf(change),
    }))
  const file = await planSnapshotFile([bucketOf('key', rows), bucketOf('meta', [])])
  await saveSnapshot(
    nodeFileSystem(),
    join(directory, fullSnapshotName(revision, timeMs, SPAN)),
    asSnapshotStream(file),
    () => undefined,
  )
}

/** Writes the true snapshots of revisions 2, 4 and 5, and a log of these changes. */
const archiveOf = async (logged: readonly Change[]): Promise<string> => {
  const directory = workbench.directory()
  for (const revision of [2, 4, 5]) await writeFull(directory, revision)
  const events = logged.map((change) =>
    mvccpb.EventCodec.encode(
      Object.assign(new mvccpb.Event(), { type: change.value === undefined ? 1 : 0, kv: keyValueOf(change) }),
    ),
  )
  const response = Object.assign(new etcdserverpb.WatchResponse(), { events })
  const records = [
    encodeRecord(RecordKind.start, 0, encodeStartRecord({ format: 1, cluster: '1', after: 2 })),
    encodeRecord(RecordKind.events, 0, etcdserverpb.WatchResponseCodec.encode(response)),
  ]
  writeFileSync(join(directory, logName(2, 0, SPAN, SPAN)), Buffer.concat(records))
  return directory
}

const END = 'not compared: no readable snapshot follows the log after revision 5'
const TIME = '1970-01-01T00:00:00.000Z'
const NEWEST = `ok (revision 6, time ${TIME}, live keys 6, authentication off)`
const AFTER_4 = ['ok (from 4, to 5, compared 5)', END, NEWEST]

t.test('accepts a sound archive, says what it has not compared, and shows its progress', async (t) => {
  const from = await archiveOf(LOGGED)
  const args = ['backup', 'verify', `--from=${from}`, '--replay']
  const { code, stdout, stderr } = await quorateCommand(
    workbench,
    args,
    { NODE_OPTIONS: onTerminal('stderr') },
    PACKAGE,
  )
  t.same([code, ...replaysIn(stdout)], [0, 'ok (from 2, to 4, compared 4)', ...AFTER_4])
  t.match(stderr, /replaying from full-2-\S+ \d+ %/)
  t.same((JSON.parse((await verify(from, '--replay', '-w', 'json')).stdout) as unknown[]).slice(-3), [
    { part: `replay from full-4-0-${SPAN}.db`, ok: true, from: 4, to: 5, compared: 5 },
    {
      part: `replay from full-5-0-${SPAN}.db`,
      ok: true,
      skipped: 'no readable snapshot follows the log after revision 5',
    },
    {
      part: `replay of the newest state of span ${SPAN}`,
      ok: true,
      revision: 6,
      time: TIME,
      'live keys': 6,
      authentication: 'off',
    },
  ])
})

t.test('restores the newest state from a single snapshot, and fails only if no span has one', async (t) => {
  const from = await archiveOf(LOGGED)
  for (const revision of [4, 5]) rmSync(join(from, fullSnapshotName(revision, 0, SPAN)))
  writeFileSync(join(from, logName(2, 1000, '0000000b', SPAN)), '')
  const single = await verify(from, '--replay')
  t.same([single.code, ...replaysIn(single.stdout).slice(1)], [0, NEWEST, 'not compared: it has no snapshot'])
  rmSync(join(from, fullSnapshotName(2, 0, SPAN)))
  const none = await verify(from, '--replay')
  t.same([none.code, replaysIn(none.stdout).at(-1)], [1, 'not restored: no span has a full snapshot'])
})

t.test('skips the newest state of a span that is pruned during the run', async (t) => {
  const path = await archiveOf(LOGGED)
  const archive = await Archive.open(new DirectoryStore({ fs: nodeFileSystem(), path }))
  for (const revision of [2, 4, 5]) rmSync(join(path, fullSnapshotName(revision, 0, SPAN)))
  for await (const { part, problem } of replayArchive({
    archive,
    unreadable: new Set(),
    sourceFor: () => archive.store,
  }))
    t.equal(problem, undefined, part)
})

for (const [fault, logged, difference] of [
  ['lacks a deletion', without(ODD_KEY), 'key gone%1B[2J%0A is restored, but is not in the snapshot'],
  ['lacks a key', without('d'), 'key d is in the snapshot, but is not restored'],
  ['lacks the last key', without('e'), 'key e is in the snapshot, but is not restored'],
  ['has one more key', LOGGED.toSpliced(3, 0, put(4, 'x')), 'key x is restored, but is not in the snapshot'],
  ['lacks an update', without('c'), 'key c is restored with mod revision 2 instead of 3'],
  ['has a wrong value', altered({ value: 'secreT' }), 'key d is restored with another value'],
  ['has a wrong lease', altered({ lease: 0xabn }), 'key d is restored with lease ab instead of 0'],
  ['has a wrong version', altered({ version: 2 }), 'key d is restored with version 2 instead of 1'],
  [
    'has a wrong create revision',
    altered({ createRevision: 3 }),
    'key d is restored with create revision 3 instead of 2',
  ],
  ['has a wrong order', [put(3, 'd'), ...without('d')], 'the changes of revision 3 are in another order'],
] as const) {
  t.test(`rejects a log that ${fault}`, async (t) => {
    const from = await archiveOf(logged)
    t.equal((await verify(from)).code, 0, 'the checksums are right')
    const { code, stdout } = await verify(from, '--replay')
    const [first = '', ...rest] = replaysIn(stdout)
    t.same([code, first.split('. ')[0], ...rest], [1, `does not give full-4-0-${SPAN}.db: ${difference}`, ...AFTER_4])
    t.match(first, /Revisions up to 2 and from 4 on are restored without this part/)
    t.notMatch(stdout, /secre/)
  })
}

t.test('the revisions around a wrong part of the log restore like those of a sound archive', async (t) => {
  const [wrong, sound] = [await archiveOf(without('d')), await archiveOf(LOGGED)]
  const restored = async (from: string, revision: number): Promise<Buffer> => {
    const output = join(workbench.directory(), 'restored.db')
    await frequentCommand(workbench, [
      'backup',
      'restore',
      `--from=${from}`,
      `--to-revision=${revision}`,
      `--output=${output}`,
      '--bump-revision=0',
    ])
    return readFileSync(output)
  }
  for (const revision of [2, 3, 4, 6]) {
    t.equal((await restored(wrong, revision)).equals(await restored(sound, revision)), revision !== 3, `${revision}`)
  }
})

t.test('compares two snapshots of one revision', async (t) => {
  const from = await archiveOf(LOGGED)
  await writeFull(from, 5, HISTORY, 1000)
  await writeFull(from, 5, HISTORY.slice(1), 2000)
  const [, , same, other] = replaysIn((await verify(from, '--replay')).stdout)
  t.equal(same, 'ok (from 5, to 5, compared 5)')
  t.match(other, /key \/registry\/a is restored, but is not in the snapshot\. One of these snapshots is wrong/)
})

t.test('passes over a corrupt snapshot, and names what it cannot compare', async (t) => {
  const from = await archiveOf(LOGGED)
  writeFileSync(join(from, fullSnapshotName(4, 0, SPAN)), 'damage')
  const { code, stdout } = await verify(from, '--replay')
  t.same(
    [code, ...replaysIn(stdout)],
    [1, 'ok (from 2, to 5, compared 5)', 'not compared: the snapshot cannot be read', END, NEWEST],
  )
  writeFileSync(join(from, logName(2, 0, SPAN, SPAN)), '')
  writeFileSync(join(from, logName(2, 1000, '0000000b', SPAN)), '')
  const lines = replaysIn((await verify(from, '--replay')).stdout)
  t.match(lines[0], /^not compared: .*revisions 3 to 5 are missing/)
  t.equal(lines[4], 'not compared: it has no snapshot')
})

t.test('skips a snapshot that is pruned during the run, but not an archive that has vanished', async (t) => {
  const path = await archiveOf(LOGGED)
  const archive = await Archive.open(new DirectoryStore({ fs: nodeFileSystem(), path }))
  const first = async () =>
    (await replayArchive({ archive, unreadable: new Set(), sourceFor: () => archive.store }).next()).value!
  rmSync(join(path, fullSnapshotName(2, 0, SPAN)))
  const { facts, problem } = await first()
  t.same([facts, problem], [{ skipped: 'the snapshot was removed meanwhile' }, undefined])
  for (const name of readdirSync(path)) rmSync(join(path, name))
  t.match((await first()).problem, /^not compared: /)
})

for (const kind of ['reference', 'quorate'] as const) {
  const skip = kind === 'reference' && missingReference('3.7')
  t.test(`accepts what two archivers encrypt while the ${kind} server compacts`, { skip }, async (t) => {
    const workbench = new Workbench(t)
    const { endpoint } = await workbench.start(kind)
    const [random, model, keys] = [seededRandom(runSeed()), new Model(), keysFlag(workbench.directory(), 'one')]
    const traffic = new ModelTraffic(model, random, [workbench.own(new GrpcClient(endpoint))])
    const archivers = new Archivers(workbench, endpoint, random, [keys, '--full-every=1s'])
    const fullsOfNewest = (): number =>
      readdirSync(archivers.directory).filter((name) => Number(/^full-(\d+)-.*\.db$/.exec(name)?.[1]) >= model.revision)
        .length
    const saved = (count: number) => waitFor('a snapshot', () => fullsOfNewest() >= count)
    const write = async (): Promise<void> => {
      for (let i = 0; i < 60; i++) await traffic.step()
    }
    await write()
    await archivers.following(archivers.start())
    await saved(1)
    await archivers.following(archivers.start())
    const before = model.revision
    await write()
    // A compaction ahead of the archivers would begin a new timeline.
    await traffic.compact(model.revision - before)
    await saved(1)
    await traffic.compact(0)
    await saved(fullsOfNewest() + 1)
    await archivers.stop()

    const { code, stdout } = await verify(archivers.directory, '--replay', keys)
    t.equal(code, 0, stdout)
    t.match(stdout, /ok \(from (\d+), to (?!\1,)\d+, compared \d+\)/, 'a log was replayed')
    t.match(stdout, /\nencryption: ok .*\n$/)
    const locked = await verify(archivers.directory, '--replay')
    t.same([locked.code, replaysIn(locked.stdout)[0]], [1, 'not compared: the snapshot cannot be read'])
  })
}
