// Snapshots that etcd members send: their database files, made by real etcd, become stores.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import t from 'tap'
import { type ClusterId, EMPTY_BYTES, type MemberId, index, term } from '#src/base/index.ts'
import { seededRandom } from '#support/base.ts'
import { BUCKETS, type FileSystem, silentLogger } from '#src/env/index.ts'
import { databaseBuckets } from '#src/member/snapshot/client-snapshots.ts'
import { SnapshotInstallation } from '#src/member/snapshot/installation.ts'
import { PeerSnapshotReceiver } from '#src/member/snapshot/receiver.ts'
import { MemoryDirectories, snapshotMessageAt } from '#support/member/snapshot.ts'
import { ReceivedDatabase } from '#src/server/import/index.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { rejects } from '#support/match.ts'
import { raftpb } from '#src/proto/index.ts'
import { EtcdDatabase, decodeV2Store, encodeV2Store, memorySource } from '#src/storage/index.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { SimFileSystem } from '../../support/sim-file-system.ts'

const CLUSTER = 5n as ClusterId
const SNAP = '/data/member/snap'
const OPTIONS = { learnersMax: 1, logger: silentLogger }

/** Omits the unused space at the end of etcd's file, which etcd does not send. */
const databaseOf = async (version: string): Promise<Buffer> => {
  const bytes = gunzipSync(readFileSync(join(repositoryRoot, `src/storage/bbolt/testdata/etcd-${version}.db.gz`)))
  return bytes.subarray(0, (await EtcdDatabase.open(memorySource('db', bytes))).file.sizeBytes)
}

/** The message that belongs to a database: as etcd sends it, with the members in the data of the snapshot. */
const messageFor = async (bytes: Uint8Array, peerUrl?: string): Promise<raftpb.Message> => {
  const database = await EtcdDatabase.open(memorySource('db', bytes))
  const { consistentIndex } = await database.meta()
  const members = (await database.members()).map((member) => ({ ...member, ...(peerUrl && { peerUrls: [peerUrl] }) }))
  const message = snapshotMessageAt(consistentIndex!, 3)
  const snapshot = message.snapshot!
  const { clusterVersion } = await database.cluster()
  snapshot.data = encodeV2Store({ members, removed: await database.removedMembers(), clusterVersion })
  const confState = new raftpb.ConfState()
  confState.voters = members.filter(({ isLearner }) => !isLearner).map(({ id }) => id)
  confState.learners = members.filter(({ isLearner }) => isLearner).map(({ id }) => id)
  snapshot.metadata!.confState = confState
  return message
}

const world = (files?: (fs: FileSystem) => FileSystem) => {
  const disk = new SimFileSystem({ random: seededRandom(1) })
  const directories = new MemoryDirectories(() => new MemoryBackend())
  const state = { committed: index(0) }
  const receiver = new PeerSnapshotReceiver({
    directories,
    logger: silentLogger,
    clusterId: CLUSTER,
    installation: new SnapshotInstallation(),
    freeSlot: async () => 'store.next',
    receiveDatabase: () => ReceivedDatabase.begin(files?.(disk) ?? disk, SNAP, OPTIONS),
    driver: {
      node: {
        get committed() {
          return state.committed
        },
        termAt: () => undefined,
        isRestoring: (at) => at === state.committed,
      },
      step: ([message]) => void (state.committed = message!.snapshot!.metadata!.index),
    },
    machine: { applied: { index: index(0), term: term(0) } },
  })
  const receive = async (message: raftpb.Message, bytes: Uint8Array, random = seededRandom(1)): Promise<void> => {
    const writer = (await receiver.begin(message))!
    try {
      for (let at = 0; at < bytes.length;) {
        const length = random.chance(20) ? 1 + random.below(10) : 1 + random.below(100_000)
        const chunk = Uint8Array.from(bytes.subarray(at, at + length))
        await writer.write(chunk)
        chunk.fill(0xff) // It was only borrowed.
        at += length
      }
    } catch (error) {
      await writer.abort()
      throw error
    }
    await writer.finish()
  }
  return { disk, directories, receiver, receive, state }
}

const rowsOf = async (scan: (bucket: string) => AsyncIterable<readonly { key: Uint8Array; value: Uint8Array }[]>) => {
  const rows: string[] = []
  for (const bucket of BUCKETS) {
    // The store has the term of the message, and etcd 3.4 none.
    if (bucket === 'meta') continue
    for await (const slice of scan(bucket)) {
      for (const { key, value } of slice) {
        rows.push(`${bucket} ${Buffer.from(key).toString('hex')} ${Buffer.from(value).toString('hex')}`)
      }
    }
  }
  return rows
}

for (const version of ['3.5', '3.7']) {
  t.test(`a database of etcd ${version} becomes a store with the same rows`, async (t) => {
    const bytes = await databaseOf(version)
    const source = await EtcdDatabase.open(memorySource('db', bytes))
    const expected = await rowsOf((name) => source.file.bucket(name)!.scan())
    t.ok(expected.length > 20, `${expected.length} rows`)
    for (let seed = 1; seed <= 5; seed++) {
      const { disk, receiver, receive } = world()
      const message = await messageFor(bytes)
      await receive(message, bytes, seededRandom(seed))
      t.same(await disk.list(SNAP), [], 'the file is gone')
      const { backend } = await receiver.take(message.snapshot!.metadata!)
      const buckets = databaseBuckets(backend)
      t.same(await rowsOf((name) => buckets.find((bucket) => bucket.name === name)!.rows()), expected, `seed ${seed}`)
    }
  })
}

t.test('small pieces are written together', async (t) => {
  const disk = new SimFileSystem({ random: seededRandom(1) })
  const open = disk.open.bind(disk)
  let writes = 0
  disk.open = async (path, how) => {
    const file = await open(path, how)
    const write = file.write.bind(file)
    file.write = (bytes, position) => (writes++, write(bytes, position))
    return file
  }
  const received = await ReceivedDatabase.begin(disk, SNAP, OPTIONS)
  for (let i = 0; i < 256; i++) await received.add(new Uint8Array(16 * 1024))
  await received.remove()
  t.equal(writes, 4)
})

t.test('the membership comes from the data of the snapshot, since 3.5 has lost changes in its buckets', async (t) => {
  const bytes = await databaseOf('3.5')
  const { receiver, receive } = world()
  const message = await messageFor(bytes, 'http://moved')
  await receive(message, bytes)
  const { backend } = await receiver.take(message.snapshot!.metadata!)
  for await (const slice of backend.scan('members', EMPTY_BYTES, undefined)) {
    for (const { value } of slice) t.match(Buffer.from(value).toString(), /"peerURLs":\["http:\/\/moved"\]/)
  }
})

t.test(
  "Raft's configuration decides who is a learner, since older etcd clears that in an updated record",
  async (t) => {
    const bytes = await databaseOf('3.5')
    const { receiver, receive } = world()
    const message = await messageFor(bytes)
    const snapshot = message.snapshot!
    const { members, ...rest } = decodeV2Store(snapshot.data)
    const updated = { id: 99n as MemberId, peerUrls: ['http://moved'], isLearner: false, name: '', clientUrls: [] }
    snapshot.data = encodeV2Store({ ...rest, members: [...members, updated] })
    snapshot.metadata!.confState!.learners.push(updated.id)
    await receive(message, bytes)
    const { backend } = await receiver.take(snapshot.metadata!)
    t.match(Buffer.from(backend.get('members', Buffer.from('63'))!).toString(), /"isLearner":true/)
  },
)

t.test('refuses a database that does not match the message, and leaves no file', async (t) => {
  const bytes = await databaseOf('3.5')
  const other = await messageFor(bytes)
  other.snapshot!.metadata!.confState!.voters.push(99n as MemberId)
  const early = await messageFor(bytes)
  early.snapshot!.metadata!.index = index(early.snapshot!.metadata!.index - 1)
  const garbled = await messageFor(bytes)
  garbled.snapshot!.data = Buffer.from('{"Root":')
  const [good, cut] = [await messageFor(bytes), bytes.subarray(0, bytes.length - 1)]
  const zeros = Buffer.from(bytes).fill(0, 8192)
  const cases: [raftpb.Message, Uint8Array, RegExp][] = [
    [other, bytes, /configuration is \{"voters":\[.*99/],
    [early, bytes, /the database holds entry \d+, but the snapshot is of entry \d+/],
    [garbled, bytes, /not JSON/],
    [good, cut, /tmp-received\.db: page \d: the file has \d+ bytes instead of/],
    [good, zeros, /tmp-received\.db: page \d+/],
    [good, Buffer.alloc(100_000), /tmp-received\.db: page 0: no bbolt meta/],
    [good, bytes.subarray(0, 1), /tmp-received\.db/],
  ]
  const { disk, directories, receive, state } = world()
  for (const [message, content, problem] of cases) {
    await rejects(t, receive(message, content), { message: problem })
    t.same(await disk.list(SNAP), [])
    t.same(await directories.list(), [])
    t.equal(state.committed, 0, 'consensus has not heard of it')
  }
  await receive(good, bytes)
  t.same(await directories.list(), ['store.next'], 'the next one is welcome')
})

t.test('a truncated or corrupt database is refused or read, and never stops the member', async (t) => {
  const bytes = await databaseOf('3.5')
  const message = await messageFor(bytes)
  const outcomes = { taken: 0, refused: 0 }
  for (let seed = 1; seed <= 150; seed++) {
    const random = seededRandom(seed)
    const damaged = Buffer.from(bytes)
    for (let i = 0; i <= random.below(3); i++) damaged[random.below(damaged.length)]! ^= 1 << random.below(8)
    const { disk, directories, receive } = world()
    try {
      await receive(message, random.chance(20) ? damaged.subarray(0, random.below(damaged.length)) : damaged, random)
      outcomes.taken++
    } catch (error) {
      outcomes.refused++
      const { name } = error as Error
      if (!/^(BboltCorrupt|SnapshotUnusable|CorruptStore|MalformedRows)$/.test(name))
        t.fail(`seed ${seed}: ${String(error)}`)
      if ((await directories.list()).length > 0) t.fail(`seed ${seed}: a store is left`)
    }
    if ((await disk.list(SNAP)).length > 0) t.fail(`seed ${seed}: a file is left`)
  }
  t.ok(outcomes.refused > 20 && outcomes.taken > 5, JSON.stringify(outcomes))
})

t.test('a full disk aborts the snapshot and leaves no file', async (t) => {
  const bytes = await databaseOf('3.5')
  const full = (disk: FileSystem): FileSystem => ({
    list: (path) => disk.list(path),
    exists: (path) => disk.exists(path),
    touchNow: (path) => disk.touchNow(path),
    readFile: (path) => disk.readFile(path),
    readOperatorFile: (path) => disk.readOperatorFile(path),
    rename: (from, to) => disk.rename(from, to),
    remove: (path) => disk.remove(path),
    removeTree: (path) => disk.removeTree(path),
    copy: (from, to) => disk.copy(from, to),
    syncDirectory: (path) => disk.syncDirectory(path),
    makeDirectory: (path) => disk.makeDirectory(path),
    lock: (path) => disk.lock(path),
    open: async (path, how) => {
      const file = await disk.open(path, how)
      const write = async (chunk: Uint8Array, position: number): Promise<void> => {
        if (position + chunk.length > 30_000)
          throw Object.assign(new Error('ENOSPC: no space left on device'), { code: 'ENOSPC' })
        await file.write(chunk, position)
      }
      return Object.assign(Object.create(file) as typeof file, { write, close: () => file.close() })
    },
  })
  const { disk, directories, receive } = world(full)
  await rejects(t, receive(await messageFor(bytes), bytes), { code: 'ENOSPC' })
  t.same(await disk.list(SNAP), [])
  t.same(await directories.list(), [])
})
