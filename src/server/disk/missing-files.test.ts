import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import * as files from 'node:fs'
import t, { type Test } from 'tap'
import { seededRandom } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { temporaryDirectory } from '#support/host.ts'
import { lacks } from '#support/host/platform.ts'
import { LogLines } from '#support/member.ts'
import { EMPTY_BYTES, clusterId, index, memberId, term } from '../../base/index.ts'
import { type FileOwner, type NeededFile, neededFilesOf, silentLogger } from '../../env/index.ts'
import { nodeDirectories, nodeFileSystem } from '../../host/index.ts'
import { createWal, openDiskStore } from '../../storage/index.ts'
import { DiskSpace } from './disk-space.ts'
import { MissingFiles } from './missing-files.ts'

const fs = nodeFileSystem()

async function setUp(t: Test) {
  const root = temporaryDirectory(t)
  const config = { memberDir: `${root}/member`, walDir: `${root}/wal`, encryptionKeys: '' }
  const paths = [config.memberDir, config.walDir]
  for (const path of paths) files.mkdirSync(path)
  const [clock, logger] = [new HandClock(), new LogLines()]
  const space = new DiskSpace(config, { fs, directories: nodeDirectories, logger: silentLogger })
  t.teardown(() => space.close())
  const owners: { backend: { current: FileOwner }; log: FileOwner } = { backend: { current: {} }, log: {} }
  const missing = new MissingFiles(
    config,
    { clock, fs, directories: nodeDirectories, logger, metrics: { gaugeFrom: () => undefined } },
    space,
    owners,
  )
  /** Runs a round, and returns the problem without its remedy. */
  const check = async (): Promise<string | undefined> => {
    await missing.check()
    return missing.problems[0]?.text.split(';')[0]
  }
  const need = (...needed: NeededFile[]): void => void (owners.backend.current.neededFiles = async () => needed)
  return { ...config, path: `${config.memberDir}/a`, paths, clock, logger, space, owners, missing, check, need }
}

async function setUpOwners(t: Test) {
  const parts = await setUp(t)
  const { memberDir, walDir, clock, owners } = parts
  const options = { fs, clock, logger: silentLogger, hintOf: () => EMPTY_BYTES, fileBytes: 4096, segmentBytes: 4096 }
  const ids = { memberId: memberId(1n), clusterId: clusterId(1n) }
  const store = (owners.backend.current = await openDiskStore(`${memberDir}/store`, options))
  const log = (owners.log = await createWal(fs, walDir, `${memberDir}/snap`, ids, options))
  const confState = { voters: [ids.memberId], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false }
  return { ...parts, store, log, confState }
}

t.test('reports a file once, until it is back', async (t) => {
  const { path, logger, check, need } = await setUp(t)
  need({ path, sizeBytes: 1 })
  t.same([await check(), await check()], ['member/a is missing', 'member/a is missing'])
  files.writeFileSync(path, 'x')
  t.equal(await check(), undefined)
  t.same(
    logger.lines.map((line) => line.split(' ')[0]),
    ['error', 'info'],
  )
})

t.test('finds a file that was shortened, also after the next append', async (t) => {
  for (const isSized of [true, false]) {
    for (const keptBytes of [0, 500]) {
      const { path, check, need } = await setUp(t)
      const grow = (from: number, byte: number): void => {
        files.truncateSync(path, from)
        files.appendFileSync(path, Buffer.alloc(1000, byte))
        need({ path, sizeBytes: isSized ? from + 1000 : undefined })
      }
      files.writeFileSync(path, '')
      grow(0, 1)
      await check()
      grow(1000, 0)
      t.same([await check(), await check()], [undefined, undefined], 'zeros may be data')
      files.truncateSync(path, keptBytes)
      t.equal(await check(), 'member/a is shortened')
      grow(2000, 1)
      t.equal(await check(), 'member/a is shortened')
    }
  }
})

t.test('reports no file that has a copy, or that its owner removes or cuts during the round', async (t) => {
  const { path, owners, check, need } = await setUp(t)
  files.writeFileSync(path, 'x')
  need({ path: `${path}.gone`, copy: path, sizeBytes: 1 })
  t.equal(await check(), undefined)
  let sizeBytes = 100
  owners.log.neededFiles = async () => [
    { path, sizeBytes: --sizeBytes },
    { path: `${path}.${sizeBytes}`, sizeBytes },
  ]
  t.equal(await check(), undefined)
})

t.test('a received store may have a smaller file of the same name', async (t) => {
  const { path, owners, check, need } = await setUp(t)
  for (const content of ['long', 'x']) {
    owners.backend.current = {}
    files.writeFileSync(path, content)
    need({ path, sizeBytes: undefined })
    t.equal(await check(), undefined)
  }
})

t.test(
  'reports the files of a removed directory, but not of a replaced one',
  { skip: lacks.directoryMoves },
  async (t) => {
    const { memberDir, walDir, path, paths, space, check, need } = await setUp(t)
    await space.hold(paths)
    const renew = async (): Promise<void> => void t.fail('renewed')
    need({ path, sizeBytes: undefined, renew }, ...[1, 2, 3, 4, 5].map((n) => ({ path: `${path}${n}`, sizeBytes: 1 })))
    files.rmdirSync(memberDir)
    t.match(await check(), /^member\/a1 is missing, .*a3 is missing, and the log names 2 more$/)
    const segment = `${walDir}/0000000000000000-0000000000000000.wal`
    for (const name of ['snap', 'store']) files.mkdirSync(`${memberDir}/${name}`, { recursive: true })
    for (const data of [`${memberDir}/snap/db`, `${memberDir}/store/CURRENT`]) {
      files.writeFileSync(segment, 'x')
      t.match(await check(), /is missing/, 'only a log')
      files.writeFileSync(data, 'x')
      t.equal(await check(), undefined)
      files.rmSync(segment)
      t.match(await check(), /is missing/, 'no log')
      files.rmSync(data)
    }
  },
)

t.test('replacing only snap, or only the log, hides no loss', { skip: lacks.directoryMoves }, async (t) => {
  for (const order of [
    [0, 1],
    [1, 0],
  ]) {
    const { memberDir, walDir, path, space, check, need } = await setUp(t)
    const directories = [`${memberDir}/snap`, walDir]
    files.mkdirSync(`${memberDir}/snap`)
    for (const data of [`${memberDir}/snap/db`, `${walDir}/0000000000000000-0000000000000000.wal`])
      files.writeFileSync(data, 'x')
    await space.hold([memberDir, ...directories])
    need({ path, sizeBytes: 1 })
    const reports = []
    for (const directory of order.map((i) => directories[i]!)) {
      files.renameSync(directory, `${directory}.old`)
      files.cpSync(`${directory}.old`, directory, { recursive: true })
      reports.push(await check())
    }
    t.same(reports, ['member/a is missing', undefined])
  }
})

t.test('reports nothing while a store and a log replace their files', { skip: lacks.unlink }, async (t) => {
  const { store, log, confState, logger, check } = await setUpOwners(t)
  const random = seededRandom()
  let isOver = false
  const checking = (async () => {
    while (!isOver) await check()
  })()
  for (let i = 1; i <= 40; i++) {
    const entry = {
      type: 0,
      term: term(1),
      index: index(i),
      data: Buffer.alloc(1 + random.below(4000), random.below(2)),
    }
    await log.append(undefined, [entry])
    await store.write([{ bucket: 'key', key: Buffer.of(random.below(4)), value: entry.data }])
    await (random.below(4) === 0 ? store.reclaim() : store.sync())
    await log.saveSnapshot({ ...entry, confState })
    await log.release(entry.index)
    await log.purge(1, 1)
  }
  isOver = true
  await checking
  await Promise.all([store.close(), log.close()])
  t.same(logger.lines, [])
})

t.test('a copy does not stand in for a file that is appended to', { skip: lacks.unlink }, async (t) => {
  const { path: away, store, log, check } = await setUpOwners(t)
  await check()
  for (const owner of [store, log]) {
    const { path } = (await neededFilesOf(owner))[0]!
    files.renameSync(path, away)
    files.copyFileSync(away, path)
    t.match(await check(), /(MANIFEST-\d+|\.wal) is replaced$/)
    files.renameSync(away, path)
    t.equal(await check(), undefined)
  }
  await Promise.all([store.close(), log.close()])
})

t.test('a copy of the newest value file is reported until the store drops it', { skip: lacks.unlink }, async (t) => {
  const { path: away, store, log, check } = await setUpOwners(t)
  const put = () => store.write([{ bucket: 'key', key: Buffer.of(1), value: Buffer.alloc(100, 1) }])
  await put()
  const { path } = (await neededFilesOf(store)).at(-1)!
  files.copyFileSync(path, away)
  files.rmSync(path)
  t.match(await check(), /\.val is missing$/)
  files.renameSync(away, path)
  t.match(await check(), /\.val is replaced$/)
  await put()
  t.match(await check(), /\.val is replaced$/, 'not shortened: a snapshot can still read the original')
  await store.reclaim()
  t.equal(await check(), undefined)
  await Promise.all([store.close(), log.close()])
})

t.test('a copy stands in for a file only if the appending had ended', { skip: lacks.unlink }, async (t) => {
  for (const isAppended of [true, false]) {
    const { path, check, need } = await setUp(t)
    for (const each of [path, `${path}.copy`]) files.writeFileSync(each, 'x')
    need({ path, sizeBytes: 1, isAppended: true })
    await check()
    need({ path, sizeBytes: 1, isAppended })
    await check()
    files.renameSync(`${path}.copy`, path)
    need({ path, sizeBytes: 1 })
    t.equal(await check(), isAppended ? 'member/a is replaced' : undefined)
  }
})

t.test('closes the files that it holds', { skip: process.platform !== 'linux' && 'needs /proc' }, async (t) => {
  const { path, missing, check, need } = await setUp(t)
  files.writeFileSync(path, 'x')
  const { dev, ino } = files.statSync(path)
  const isOpen = (): boolean =>
    files.readdirSync('/proc/self/fd').some((fd) => {
      const open = files.statSync(`/proc/self/fd/${fd}`, { throwIfNoEntry: false })
      return open?.dev === dev && open.ino === ino
    })
  need({ path, sizeBytes: 1, isAppended: true })
  await check()
  t.ok(isOpen())
  await missing.close()
  t.notOk(isOpen())
})

t.test('renews a checkpoint, until a snapshot covers it', async (t) => {
  const { memberDir, store, log, confState, check } = await setUpOwners(t)
  const entry = { type: 0, term: term(1), index: index(1), data: Buffer.of(1) }
  const path = `${memberDir}/snap/0000000000000001-0000000000000001.checkpoint`
  await log.append(undefined, [entry])
  await log.saveCheckpoint({ ...entry, confState })
  files.rmSync(path)
  t.same([await check(), files.existsSync(path)], [undefined, true])
  await log.saveSnapshot({ ...entry, confState })
  await log.purge(1, 1)
  t.same([await check(), files.existsSync(path)], [undefined, false])
  await Promise.all([store.close(), log.close()])
})

const lacksFlock = (process.platform !== 'linux' || spawnSync('flock').error !== undefined) && 'needs flock of Linux'

t.test('locks the directories, also one that a clean-up had locked at first', { skip: lacksFlock }, async (t) => {
  const { walDir, paths, space, check } = await setUp(t)
  // systemd-tmpfiles skips a directory unless it gets this lock.
  const locked = (): boolean[] => paths.map((path) => spawnSync('flock', ['-xn', path, 'true']).status !== 0)
  const cleanUp = spawn('flock', ['-x', walDir, 'sh', '-c', 'echo; cat'])
  await once(cleanUp.stdout, 'data')
  await space.hold(paths)
  cleanUp.stdin.end()
  await once(cleanUp, 'close')
  t.same(locked(), [true, false])
  await check()
  t.same(locked(), [true, true])
  await space.close()
  t.same(locked(), [false, false])
})
