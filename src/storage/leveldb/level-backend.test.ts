import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { type BackendRow, type Bucket, BUCKETS } from '../../env/index.ts'
import { temporaryDirectory } from '#support/host.ts'
import { BackendLocked, BackendNotOpened, LevelBackend } from './level-backend.ts'
import { lacks } from '#support/host/platform.ts'
import { rejects } from '#support/match.ts'

const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1')
const text = (row: Uint8Array | undefined): string | undefined =>
  row === undefined ? undefined : Buffer.from(row).toString('latin1')
const put = (bucket: Bucket, key: string, value: string): BackendRow => ({
  bucket,
  key: bytes(key),
  value: bytes(value),
})
const directory = (): string => join(temporaryDirectory(t), 'member', 'store')

const scanned = async (
  backend: LevelBackend,
  bucket: Bucket,
  lo = '',
  hi?: string,
  slice?: number,
): Promise<string[]> => {
  const rows: string[] = []
  for await (const part of backend.scan(bucket, bytes(lo), hi === undefined ? undefined : bytes(hi), slice))
    rows.push(...part.map(({ key, value }) => `${text(key)}=${text(value)}`))
  return rows
}

t.test('separates the rows of a bucket from those of its neighbours', async (t) => {
  const backend = await LevelBackend.open(directory())
  await backend.write(BUCKETS.flatMap((bucket) => ['', '\0', '\xff\xff'].map((key) => put(bucket, key, bucket + key))))
  for (const bucket of BUCKETS) {
    t.same(await scanned(backend, bucket), [`=${bucket}`, `\0=${bucket}\0`, `\xff\xff=${bucket}\xff\xff`])
    t.equal(text(backend.get(bucket, bytes('\0'))), `${bucket}\0`)
    t.equal(backend.get(bucket, bytes('a')), undefined)
  }
  t.same(await scanned(backend, 'key', '\0', '\xff'), ['\0=key\0'])
  await backend.close()
})

t.test('reclaiming leaves a deleted value in no table and no log', async (t) => {
  for (const flushes of [0, 1, 2, 3]) {
    const path = directory()
    const backend = await LevelBackend.open(path)
    const secret = seededRandom().bytes(40)
    const holders = (): string[] =>
      readdirSync(path).filter((name) => name !== 'LOCK' && readFileSync(join(path, name)).includes(secret))
    await backend.write([put('authUsers', 'u', text(secret)!), put('alarm', '', 'stays')])
    if (flushes & 1) await backend.sync()
    await backend.write([{ bucket: 'authUsers', key: bytes('u'), value: undefined }])
    if (flushes & 2) await backend.sync()
    t.not(holders().length, 0)
    await backend.reclaim()
    t.same([holders(), await scanned(backend, 'alarm')], [[], ['=stays']])
    await backend.close()
  }
})

t.test('writes batches in call order; the last row of a key wins within a batch', async (t) => {
  const backend = await LevelBackend.open(directory())
  const writes: Promise<void>[] = []
  for (let i = 0; i < 200; i++) writes.push(backend.write([put('meta', 'n', String(i)), put('meta', `n${i}`, '')]))
  await Promise.all(writes)
  t.equal(text(backend.get('meta', bytes('n'))), '199')
  await backend.write([
    put('key', 'a', '1'),
    put('key', 'a', '2'),
    put('key', 'b', '1'),
    { bucket: 'key', key: bytes('b'), value: undefined },
  ])
  t.same(await scanned(backend, 'key'), ['a=2'])
  await backend.close()
})

t.test('a scan shows the rows as of the call, however late it is read', async (t) => {
  const backend = await LevelBackend.open(directory())
  const rows = Array.from({ length: 1000 }, (_, i) => put('key', String(i).padStart(4, '0'), 'x'.repeat(100)))
  await backend.write(rows)
  const scan = backend.scan('key', bytes(''), undefined, 1000)
  await backend.write(rows.map(({ bucket, key }) => ({ bucket, key, value: undefined })))
  const slices: number[] = []
  for await (const slice of scan) slices.push(slice.length)
  t.equal(
    slices.reduce((sum, length) => sum + length, 0),
    1000,
  )
  t.ok(slices.length > 50, `${slices.length} slices`)
  t.same(await scanned(backend, 'key'), [])
  await backend.close()
})

t.test('a scan may be left early', async (t) => {
  const backend = await LevelBackend.open(directory())
  await backend.write(Array.from({ length: 1000 }, (_, i) => put('key', String(i), 'x'.repeat(100))))
  for await (const slice of backend.scan('key', bytes(''), undefined, 100)) {
    t.ok(slice.length > 0)
    break
  }
  await backend.close()
  await rejects(
    t,
    backend.write([put('key', 'a', '')]),
    { code: 'LEVEL_DATABASE_NOT_OPEN' },
    'nothing works after the end',
  )
})

t.test('rows survive a restart', async (t) => {
  for (const syncWrites of [true, false]) {
    const path = directory()
    const backend = await LevelBackend.open(path, { syncWrites })
    await backend.write([put('key', 'a', '1'), put('lease', 'b', '')])
    await backend.sync()
    if (!syncWrites)
      t.ok(
        readdirSync(path).some((name) => name.endsWith('.ldb')),
        'a sync leaves a table file',
      )
    await backend.close()
    await backend.close()
    const again = await LevelBackend.open(path)
    t.same(await scanned(again, 'key'), ['a=1'])
    t.same(await scanned(again, 'lease'), ['b='])
    await again.close()
  }
})

t.test('reclaiming returns the space of deleted rows to the file system', async (t) => {
  const path = directory()
  const backend = await LevelBackend.open(path, { syncWrites: false })
  const fileBytes = (): number => readdirSync(path).reduce((sum, name) => sum + statSync(join(path, name)).size, 0)
  // Incompressible rows, so that file sizes reflect them.
  const noise = seededRandom(1).bytes(50_000)
  const key = (i: number): Uint8Array => bytes(String(i).padStart(4, '0'))
  for (let i = 0; i < 400; i++)
    await backend.write([{ bucket: 'key', key: key(i), value: noise.subarray(i * 50, i * 50 + 30_000) }])
  await backend.reclaim()
  const before = fileBytes()
  for (let i = 0; i < 400; i++)
    if (i % 10 !== 0) await backend.write([{ bucket: 'key', key: key(i), value: undefined }])
  await backend.reclaim()
  const after = fileBytes()
  t.ok(before > 5_000_000 && after < before / 4, `${before} bytes became ${after}`)
  t.equal((await scanned(backend, 'key')).length, 40)
  await backend.close()
})

/** Opens the store in another process and returns its output. */
const openElsewhere = async (path: string): Promise<string> => {
  const door = new URL('./level-backend.ts', import.meta.url).href
  const script = `import(${JSON.stringify(door)}).then(({ LevelBackend }) => LevelBackend.open(${JSON.stringify(path)}))
    .then(() => console.log('opened'), (error) => console.log(error.name))`
  const child = spawn(process.execPath, ['-e', script], { stdio: ['ignore', 'pipe', 'inherit'] })
  const output: Buffer[] = []
  child.stdout.on('data', (data: Buffer) => output.push(data))
  await once(child, 'close')
  return Buffer.concat(output).toString().trim()
}

t.test('a second opener gets BackendLocked, from this process or another, until the first one closes', async (t) => {
  const path = directory()
  const backend = await LevelBackend.open(path)
  await t.rejects(LevelBackend.open(path), BackendLocked)
  await t.rejects(LevelBackend.open(join(path, '..', 'store')), BackendLocked)
  t.equal(await openElsewhere(path), 'BackendLocked', 'attempts from here do not loosen the lock')
  await backend.close()
  t.equal(await openElsewhere(path), 'opened')
  const again = await LevelBackend.open(path)
  await again.close()
})

/** Replaces the next file that LevelDB creates: `make` gets its path. */
const withNextFile = async (make: (path: string) => void): Promise<string> => {
  const path = directory()
  const backend = await LevelBackend.open(path)
  await backend.write([put('key', 'a', '1')])
  await backend.close()
  const numbers = readdirSync(path).map((name) => Number(/\d+/.exec(name)?.[0] ?? 0))
  for (let next = Math.max(...numbers) + 1; next < Math.max(...numbers) + 5; next++)
    for (const name of [`MANIFEST-${String(next).padStart(6, '0')}`, `${String(next).padStart(6, '0')}.ldb`])
      make(join(path, name))
  return path
}

t.test(
  'reports directory and cause when the system refuses to open a store',
  { skip: lacks.posixErrors },
  async (t) => {
    const cases: [string, (path: string) => void][] = [['is a directory', (path) => mkdirSync(path)]]
    if (existsSync('/dev/full')) cases.push(['no space left on device', (path) => symlinkSync('/dev/full', path)])
    else t.comment('note: skipped without /dev/full: no space left on device')
    for (const [cause, make] of cases) {
      const path = await withNextFile(make)
      const refused = await LevelBackend.open(path).catch((error: unknown) => error)
      t.type(refused, BackendNotOpened)
      const { message } = refused as BackendNotOpened
      t.ok(message.startsWith(`open ${path}: `) && message.endsWith(`: ${cause}`), message)
    }
  },
)

t.test("keeps LevelDB's report of the previous run", async (t) => {
  const path = directory()
  for (let run = 0; run < 3; run++) {
    const backend = await LevelBackend.open(path)
    await backend.write([put('key', 'a', '1')])
    await backend.close()
  }
  t.match(readFileSync(join(path, 'LOG.old'), 'latin1'), /Recovering log/)
})

t.test('a view shows the rows as of its creation, in slices, until it is closed', async (t) => {
  const backend = await LevelBackend.open(directory())
  await backend.write(Array.from({ length: 100 }, (_, i) => put('key', `k${100 + i}`, 'old'.repeat(50))))
  await backend.write([put('meta', 'm', 'old')])
  const view = backend.view()
  await backend.write([put('key', 'k100', 'new'), put('key', 'a', 'new'), put('meta', 'm', 'new')])
  await backend.write([{ bucket: 'key', key: bytes('k101'), value: undefined }])
  const rows: string[] = []
  let slices = 0
  for await (const slice of view.scan('key', bytes(''), undefined, 2000)) {
    slices++
    rows.push(...slice.map(({ key, value }) => `${text(key)}${text(value)!.slice(0, 3)}`))
  }
  t.same(
    rows,
    Array.from({ length: 100 }, (_, i) => `k${100 + i}old`),
  )
  t.ok(slices > 3, `${slices} slices`)
  for await (const slice of view.scan('meta', bytes('a'), bytes('z')))
    t.same(
      slice.map(({ value }) => text(value)),
      ['old'],
    )
  const unread = view.scan('key', bytes(''), undefined)[Symbol.asyncIterator]()
  await unread.next()
  await unread.return?.()
  await view.close()
  await view.close()
  t.throws(() => view.scan('key', bytes(''), undefined))
  await backend.close()
})

t.test('scans of a view may take turns, begin anywhere, and follow a compaction', async (t) => {
  const backend = await LevelBackend.open(directory())
  const keys = Array.from({ length: 2500 }, (_, i) => String(1000 + i))
  await backend.write(keys.map((key) => put('lease', key, '')))
  const view = backend.view()
  await backend.write(keys.map((key) => ({ ...put('lease', key, ''), value: undefined })))
  await backend.reclaim()
  const read = async (bucket: Bucket, lo = '', hi?: string): Promise<unknown[]> => {
    const found: unknown[] = []
    for await (const slice of view.scan(bucket, bytes(lo), hi === undefined ? hi : bytes(hi), 1)) {
      found.push(...slice.map(({ key }) => text(key)))
      for (const { key } of slice) key.fill(0)
    }
    return found
  }
  for (let round = 0; round < 2; round++) {
    const found = await Promise.all([read('lease'), read('lease', '2100', '3200'), read('lease', '9'), read('meta')])
    t.same(found, [keys, keys.slice(1100, 2200), [], []])
  }
  const unfinished = view.scan('lease', bytes(''), undefined, 100_000)[Symbol.asyncIterator]().next()
  await Promise.all([rejects(t, unfinished, { code: 'LEVEL_ITERATOR_NOT_OPEN' }), view.close()])
  await backend.close()
})

t.test('the meter counts the write buffer that views keep, once', async (t) => {
  let heldBytes = (): number => 0
  const backend = await LevelBackend.open(directory(), { meter: (meter) => void (heldBytes = meter) })
  await backend.write([put('lease', 'k', 'v'.repeat(1e6))])
  const views = [backend.view(), backend.view()]
  await backend.sync()
  t.equal(Math.round(heldBytes() / 1e6), 1)
  for (const view of views) await view.close()
  t.equal(Math.round(heldBytes() / 1e6), 0)
  await backend.close()
})

t.test('a store opens after a power cut has emptied its first MANIFEST', async (t) => {
  const path = directory()
  mkdirSync(path, { recursive: true })
  writeFileSync(join(path, 'CURRENT'), 'MANIFEST-000001\n')
  writeFileSync(join(path, 'MANIFEST-000001'), '')
  const backend = await LevelBackend.open(path)
  await backend.write([put('meta', 'k', 'v')])
  t.same(await scanned(backend, 'meta'), ['k=v'])
  await backend.close()
})

t.test('an open view does not prevent closing the store', async (t) => {
  const path = directory()
  const backend = await LevelBackend.open(path)
  await backend.write([put('key', 'k', 'v')])
  backend.view()
  await backend.close()
  const again = await LevelBackend.open(path)
  t.same(await scanned(again, 'key'), ['k=v'], 'a store that is closed can be opened')
  await again.close()
})

t.test('a large batch yields between its pieces, and becomes visible whole or not at all', async (t) => {
  const backend = await LevelBackend.open(directory())
  const large = 'x'.repeat(16 * 1024)
  await backend.write([put('meta', 'gone', '')])
  const rows = Array.from({ length: 200 }, (_, i) => put('key', `k${1000 + i}`, large))
  let done = false
  let turns = 0
  const written = backend
    .write([
      put('key', 'first', 'yes'),
      ...rows,
      put('key', 'last', 'yes'),
      { ...put('meta', 'gone', ''), value: undefined },
    ])
    .then(() => (done = true))
  while (!done) {
    // The batch may become visible between two reads, so read the later row first.
    for (const [later, earlier] of [
      ['last', 'k1000'],
      ['first', 'last'],
    ] as const) {
      const seen = [later, earlier].map((key) => backend.get('key', bytes(key)) !== undefined)
      if (seen[0] && !seen[1]) t.fail(`${later} is seen without ${earlier}`)
    }
    turns++
    await new Promise((resolve) => setImmediate(resolve))
  }
  await written
  t.ok(turns > 10, `${turns} turns`)
  t.equal((await scanned(backend, 'key')).length, 202)
  t.equal(backend.get('meta', bytes('gone')), undefined)
  await backend.close()
})

t.test('one turn copies only a part of a batch, whether its rows are large or many', async (t) => {
  const backend = await LevelBackend.open(directory())
  for (const [count, valueBytes] of [
    [16, 128 * 1024],
    [2000, 0],
  ] as const) {
    let copied = 0
    const row: BackendRow = {
      bucket: 'key',
      key: bytes('k'),
      get value() {
        copied++
        return new Uint8Array(valueBytes)
      },
    }
    const inFirstTurn = new Promise<number>((resolve) => setImmediate(() => resolve(copied)))
    await backend.write(Array.from({ length: count }, () => row))
    t.ok((await inFirstTurn) <= count / 4, `${count} rows`)
  }
  await backend.close()
})

/** Puts directories in the place of the files that LevelDB may create next. Returns a function that removes them. */
const block = (path: string, ending: string, from = 1): (() => void) => {
  const paths = Array.from({ length: 40 }, (_, i) => join(path, `${String(from + i).padStart(6, '0')}.${ending}`))
  const free = paths.filter((name) => !existsSync(name))
  for (const name of free) mkdirSync(name)
  return () => free.forEach((name) => rmdirSync(name))
}

// Windows gives its reason in the user's language, with a line end.
for (const method of ['sync', 'reclaim'] as const) {
  for (const [ending, error] of Object.entries({
    ldb: /\.ldb: (Is a directory|.*\r\n)/,
    log: /cannot create a file/,
  })) {
    t.test(`${method} fails if no .${ending} file can be created, and loses no row`, async (t) => {
      const path = directory()
      const backend = await LevelBackend.open(path, { syncWrites: false })
      await backend.write([put('meta', 'k', 'v')])
      const unblock = block(path, ending)
      await rejects(t, backend[method](), error)
      await backend.close()
      unblock()
      const again = await LevelBackend.open(path)
      await again[method]()
      t.same(await scanned(again, 'meta'), ['k=v'])
      await again.close()
    })
  }
}

t.test(
  'without its log file, sync succeeds only with a table and a new log file',
  { skip: lacks.posixErrors },
  async (t) => {
    for (const blocked of ['log', 'ldb', undefined]) {
      const path = directory()
      const backend = await LevelBackend.open(path)
      await backend.write([put('meta', 'k', 'v')])
      rmSync(join(path, '000003.log'))
      if (blocked === undefined) await backend.sync()
      else {
        block(path, blocked)
        await t.rejects(backend.sync(), /cannot create a file|Is a directory/, blocked)
      }
      await backend.close()
      if (blocked !== undefined) continue
      const again = await LevelBackend.open(path)
      t.same(await scanned(again, 'meta'), ['k=v'])
      await again.close()
    }
  },
)

t.test('sync leaves alone a store that was copied over its own', { skip: lacks.unlink }, async (t) => {
  const [path, copy] = [directory(), directory()]
  await (await LevelBackend.open(path)).close()
  cpSync(path, copy, { recursive: true })
  const backend = await LevelBackend.open(path)
  rmSync(path, { recursive: true })
  cpSync(copy, path, { recursive: true })
  await t.rejects(backend.sync(), /replaced by another store/)
  await backend.close()
  t.same(readdirSync(path), readdirSync(copy))
})

t.test('reclaim fails if the log becomes a table, but the tables cannot be rewritten', async (t) => {
  const path = directory()
  const backend = await LevelBackend.open(path)
  await backend.write([put('meta', 'k', 'v')])
  // The files 4 to 7 are two new logs, and the tables of the logs before them. An empty log takes two more numbers.
  block(path, 'ldb', 8)
  await t.rejects(backend.reclaim(), /000010\.ldb: (Is a directory|.*\r\n)/)
  await backend.close()
})

t.test('closes the files that LevelDB creates by itself to other users', { skip: lacks.modes }, async (t) => {
  const umask = process.umask(0o022)
  t.teardown(() => void process.umask(umask))
  const path = directory()
  const backend = await LevelBackend.open(path, { memoryBytes: 256 * 1024 })
  for (let i = 0; i < 10; i++) await backend.write([put('key', `k${i}`, 'v'.repeat(50_000))])
  const modes = (): number[] =>
    readdirSync(path).flatMap((name) => statSync(join(path, name), { throwIfNoEntry: false })?.mode ?? [])
  while (modes().some((mode) => (mode & 0o777) !== 0o600)) await new Promise((resolve) => setImmediate(resolve))
  t.ok(readdirSync(path).some((name) => name.endsWith('.ldb')))
  await backend.close()
})
