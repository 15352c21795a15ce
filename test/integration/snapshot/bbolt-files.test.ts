// Checks database files with Go's bbolt and real etcd: both read them, etcd restores and writes them, and quorate reads
// the result again.
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { crc32c } from '@node-rs/crc32'
import t, { type Test } from 'tap'
import { index, keyOf, leaseId, memberId, NO_LEASE, term } from '#src/base/index.ts'
import { BUCKETS } from '#src/env/index.ts'
import { nodeFileSystem } from '#src/host/index.ts'
import { encodeKeyValue, encodeTombstone, KeyValueView, leasepb } from '#src/proto/index.ts'
import {
  type BucketRows,
  encodeMemberRow,
  encodeMetaRows,
  encodeRevisionKey,
  EtcdDatabase,
  fileSource,
  openSnapshot,
  planDatabase,
  type LeafRow,
  withSha256,
  writeDatabase,
} from '#src/storage/index.ts'
import { matches } from '#support/match.ts'
import { freePort } from '../../support/ports.ts'
import { missingReference, ReferenceEtcd, type ReferenceVersion } from '../../support/reference-etcd.ts'
import { findTool } from '../../support/repository.ts'

t.setTimeout(0)

const BBOLT = 'go.etcd.io/bbolt/cmd/bbolt@v1.4.3'
const LEASE = leaseId(0x1234_5678_9abcn)
const run = promisify(execFile)
const fs = nodeFileSystem()

const directory = (t: Test): string => {
  const path = mkdtempSync(join(tmpdir(), 'quorate-bbolt-'))
  t.teardown(() => {
    rmSync(path, { recursive: true })
  })
  return path
}

/** Revisions 2 to `count` + 1: most put one of `keys` keys, every 10th deletes one. */
async function* revisions(count: number, keys: number, valueBytes: number): AsyncGenerator<readonly LeafRow[]> {
  const known = new Map<number, { created: number; version: number }>()
  let slice: LeafRow[] = []
  for (let main = 2; main < count + 2; main++) {
    const number = (main * 7919) % keys
    const name = keyOf(Buffer.from(`key/${number}`))
    const old = known.get(number)
    if (main % 10 === 0 && old !== undefined) {
      known.delete(number)
      slice.push({ key: encodeRevisionKey(main, 0, true), value: encodeTombstone(name) })
    } else {
      const now = { created: old?.created ?? main, version: (old?.version ?? 0) + 1 }
      known.set(number, now)
      const value = Buffer.alloc((main * 31) % valueBytes, `value ${main} `)
      const row = encodeKeyValue(name, now.created, main, now.version, value, main % 7 === 0 ? LEASE : NO_LEASE)
      slice.push({ key: encodeRevisionKey(main, 0, false), value: row })
    }
    if (slice.length < 500) continue
    yield slice
    slice = []
  }
  yield slice
}

/** Returns the buckets of an etcd member 3.4 after `count` writes. */
const buckets = (count: number, keys: number, valueBytes: number): BucketRows[] => {
  const lease = new leasepb.Lease()
  lease.id = LEASE
  lease.ttl = 3600
  const leaseKey = Buffer.alloc(8)
  leaseKey.writeBigInt64BE(LEASE)
  const member = {
    id: memberId(0xabcn),
    peerUrls: ['http://127.0.0.1:1'],
    isLearner: false,
    name: 'old',
    clientUrls: [],
  }
  const small: Partial<Record<string, LeafRow[]>> = {
    lease: [{ key: leaseKey, value: leasepb.LeaseCodec.encode(lease) }],
    members: [encodeMemberRow(member)],
    meta: encodeMetaRows({
      consistentIndex: index(count + 5),
      term: term(2),
      confState: undefined,
      scheduledCompactRevision: undefined,
      finishedCompactRevision: undefined,
      storageVersion: undefined,
    }),
  }
  return BUCKETS.map((name) => ({
    name,
    rows: () => (name === 'key' ? revisions(count, keys, valueBytes) : once(small[name] ?? [])),
  }))
}

async function* once<T>(item: T): AsyncGenerator<T> {
  yield item
}

const save = async (path: string, chunks: AsyncIterable<Uint8Array>): Promise<void> => {
  const file = await fs.open(path, 'create')
  let position = 0
  for await (const chunk of chunks) {
    await file.write(chunk, position)
    position += chunk.length
  }
  await file.close()
}

const withFile = async <T>(path: string, use: (database: EtcdDatabase) => Promise<T>): Promise<T> => {
  const file = await fs.open(path, 'read')
  try {
    const snapshot = await openSnapshot(await fileSource(path, file))
    return await use(await EtcdDatabase.open(snapshot.database))
  } finally {
    await file.close()
  }
}

/** Returns the live keys with their values, derived from the revisions. */
const liveKeys = async (database: EtcdDatabase): Promise<Map<string, string>> => {
  const live = new Map<string, string>()
  const view = new KeyValueView()
  for await (const rows of database.revisions()) {
    for (const { tombstone, keyValue } of rows) {
      view.load(keyValue)
      const name = Buffer.from(view.keyBytes()).toString()
      if (tombstone) live.delete(name)
      else live.set(name, Buffer.from(view.valueBytes()).toString())
    }
  }
  return live
}

const GOBIN = directory(t)
const bbolt = join(GOBIN, 'bbolt')
/** False when the tool is built. Go downloads it if it is missing. */
const missingBbolt = await run('go', ['install', BBOLT], { env: { ...process.env, GOBIN }, timeout: 10 * 60_000 }).then(
  () => false as const,
  () => "Go, or its module proxy for go.etcd.io/bbolt, can't be reached",
)

t.test("Go's bbolt reports no error", { skip: missingBbolt }, async (t) => {
  const path = join(directory(t), 'db')
  const cases = [
    { count: 0, valueBytes: 1, pageBytes: 4096 },
    { count: 1, valueBytes: 40, pageBytes: 4096 },
    { count: 30, valueBytes: 100_000, pageBytes: 4096 },
    { count: 30_000, valueBytes: 200, pageBytes: 4096 },
    { count: 20_000, valueBytes: 20, pageBytes: 1024 },
    { count: 20_000, valueBytes: 200, pageBytes: 65_536 },
  ]
  for (const { count, valueBytes, pageBytes } of cases) {
    const rows = buckets(count, 1000, valueBytes)
    await save(path, writeDatabase(await planDatabase(rows, pageBytes), rows))
    const { stdout } = await run(bbolt, ['check', path])
    t.equal(stdout.trim(), 'OK', `${count} revisions, pages of ${pageBytes} bytes`)
    const stats = (await run(bbolt, ['stats', path])).stdout
    t.match(stats, new RegExp(`Number of keys/value pairs: ${count + 4}\n`))
    rmSync(path)
  }
})

for (const version of ['3.5', '3.4'] as ReferenceVersion[]) {
  t.test(`etcd ${version} restores a file and continues`, { skip: missingReference(version) }, async (t) => {
    const dir = directory(t)
    const saved = join(dir, 'saved.db')
    const rows = buckets(20_000, 3000, 300)
    const plan = await planDatabase(rows)
    await save(saved, withSha256(writeDatabase(plan, rows)))
    const { hash, live } = await withFile(saved, async (database) => {
      let hash = 0
      await database.file.check((bytes) => (hash = crc32c(bytes, hash)))
      return { hash, live: await liveKeys(database) }
    })

    const tool = findTool('etcdutl', version) ?? findTool('etcdctl', version)!
    const options = { env: { ETCDCTL_API: '3' } }
    const status = await run(tool, ['snapshot', 'status', saved, '--write-out=json'], options)
    matches(t, JSON.parse(status.stdout), { hash, revision: 20_001, totalSize: plan.sizeBytes })

    const dataDir = join(dir, 'data')
    const peer = `http://127.0.0.1:${await freePort()}`
    const cluster = ['--name=m1', `--initial-cluster=m1=${peer}`, `--initial-advertise-peer-urls=${peer}`]
    await run(tool, ['snapshot', 'restore', saved, `--data-dir=${dataDir}`, ...cluster], options)
    const etcd = await ReferenceEtcd.start(version, dataDir, [], peer)
    try {
      const lines = (await etcd.ctl('get', '--prefix', 'key/')).split('\n').slice(0, -1)
      const read = new Map(Array.from({ length: lines.length / 2 }, (_, i) => [lines[2 * i]!, lines[2 * i + 1]!]))
      t.equal(read.size, live.size)
      t.ok(
        [...live].every(([key, value]) => read.get(key) === value),
        'the same keys and values',
      )
      t.match(await etcd.ctl('lease', 'timetolive', LEASE.toString(16), '--keys'), /granted with TTL\(3600s\)/)
      for (let i = 0; i < 50; i++) await etcd.ctl('put', `key/${i * 61}`, 'written by etcd')
      await etcd.ctl('compact', '20000')
    } finally {
      await etcd.stop('SIGTERM')
    }

    for (let i = 0; i < 50; i++) live.set(`key/${i * 61}`, 'written by etcd')
    await withFile(join(dataDir, 'member/snap/db'), async (database) => {
      await database.file.check()
      t.same(await liveKeys(database), live, 'the file as etcd rewrote it')
      t.equal((await database.lastRevision())?.main, 20_051)
    })
  })
}
