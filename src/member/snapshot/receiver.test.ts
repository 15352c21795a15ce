import t from 'tap'
import { type ClusterId, NO_LEASE, index, keyOf, term } from '../../base/index.ts'
import { type BackendRow, type StoreDirectory, silentLogger } from '../../env/index.ts'
import { CorruptStore } from '../../core/mvcc/index.ts'
import { MemoryBackend, commit, openStore } from '#support/core/mvcc.ts'
import { rejects } from '#support/match.ts'
import type { raftpb } from '../../proto/index.ts'
import { SnapshotUnusable } from './snapshot-store-writer.ts'
import { SnapshotInstallation } from './installation.ts'
import { PeerSnapshotReceiver } from './receiver.ts'
import { MalformedRows } from './row-stream.ts'
import { type IndexBuilder, unlimitedIndexes } from './store-build.ts'
import { SnapshotLost, appliedIndexOf, receivedPointOf } from './stores.ts'
import { MemoryDirectories, appliedRows, chunksOf, snapshotMessageAt } from '#support/member/snapshot.ts'

const CLUSTER = 5n as ClusterId
const messageAt = (at: number): raftpb.Message => snapshotMessageAt(at, 1)
const pointAt = (at: number) => ({ index: index(at), term: term(1) })

/** Two values fill a batch; the last one is larger than a batch. */
const valueOf = (i: number): Buffer => Buffer.alloc(i === 5 ? 2_000_000 : 600_000, i)

/** Returns the rows of a store with this number of keys, each put at its own revision from 2 on. */
const revisionRows = async (keys: number): Promise<BackendRow[]> => {
  const backend = new MemoryBackend()
  const store = await openStore(backend)
  for (let i = 0; i < keys; i++) {
    const txn = store.beginWrite()
    txn.put(keyOf(Buffer.from(`key${i}`)), Buffer.alloc(1000, i), NO_LEASE)
    txn.end()
  }
  await commit(store, backend)
  await store.close()
  return backend.batches.flat().filter(({ bucket }) => bucket === 'key')
}
const KEYS = 1000
const REVISIONS = await revisionRows(KEYS)

const chunksAt = (at: number, clusterId = CLUSTER): Promise<Uint8Array[]> => {
  const rows = [
    ...REVISIONS,
    ...Array.from({ length: 6 }, (_, i) => ({
      bucket: 'lease' as const,
      key: Buffer.from(`k${i}`),
      value: valueOf(i),
    })),
    ...appliedRows(index(at), 1),
  ]
  return chunksOf(rows, clusterId, at, 1)
}

const setup = (indexes?: IndexBuilder) => {
  const directories = new MemoryDirectories(() => new MemoryBackend())
  const stepped: raftpb.Message[] = []
  const installation = new SnapshotInstallation()
  const state = { committed: 10, restoring: 0, accepts: true, freeSlot: Promise.resolve<StoreDirectory>('store.next') }
  const receiver = new PeerSnapshotReceiver({
    directories,
    logger: silentLogger,
    clusterId: CLUSTER,
    installation,
    indexes,
    freeSlot: () => state.freeSlot,
    driver: {
      node: {
        get committed() {
          return index(state.committed)
        },
        termAt: () => undefined,
        isRestoring: (at) => at === state.restoring,
      },
      step: (messages) => {
        stepped.push(...messages)
        const at = messages[0]!.snapshot!.metadata!.index
        if (state.accepts && at > state.committed) state.committed = state.restoring = at
      },
    },
    machine: { applied: pointAt(10) },
  })
  const receive = async (at: number): Promise<void> => {
    const writer = await receiver.begin(messageAt(at))
    for (const chunk of await chunksAt(at)) await writer!.write(chunk)
    await writer!.finish()
  }
  return { directories, receiver, stepped, receive, state, installation }
}

t.test('rows become a store that is not valid before the log begins with its snapshot', async (t) => {
  const { directories, receiver, stepped, receive, installation } = setup()
  const message = messageAt(42)
  const writer = await receiver.begin(message)
  for (const chunk of await chunksAt(42)) {
    await writer!.write(chunk)
    chunk.fill(0xff) // The chunk was only borrowed.
  }
  t.same(stepped, [])
  await writer!.finish()
  t.same(stepped, [message])
  const backend = directories.slots.get('store.next')!
  t.equal(appliedIndexOf(backend), 0)
  t.same(receivedPointOf(backend), pointAt(42))
  t.same(directories.steps, ['remove store.next', 'open store.next', 'sync store.next'])
  await t.rejects(receiver.take({ index: index(42), term: term(2) }), SnapshotLost)

  const store = await receiver.take(pointAt(42))
  t.equal(store.directory, 'store.next')
  t.equal(appliedIndexOf(backend), 42)
  t.equal(receivedPointOf(backend), undefined)
  for (let i = 0; i < 6; i++) t.ok(valueOf(i).equals(backend.get('lease', Buffer.from(`k${i}`))!))
  t.ok(backend.batches.length >= 3, 'in batches')
  t.same(directories.steps.slice(3), ['sync store.next'])
  await t.rejects(receiver.take(pointAt(42)), SnapshotLost, 'once')
  t.equal(await receiver.begin(messageAt(50)), undefined, 'not while the member takes its state')
  installation.enter('idle')
  await receive(50)
})

t.test('builds the key index while the rows arrive', async (t) => {
  const { directories, receiver, receive } = setup()
  await receive(42)
  const { backend, rebuilder } = await receiver.take(pointAt(42))
  const memory = directories.slots.get('store.next')!
  memory.scan = () => t.fail('read again') as never
  const store = await openStore(backend, {}, rebuilder)
  t.equal(store.indexedKeys, KEYS)
  t.equal(store.revision, KEYS + 1)
  for (const i of [0, 1, 500, KEYS - 1]) {
    const { create, mod, version } = store.lookup(keyOf(Buffer.from(`key${i}`)))!
    t.same([create, mod, version], [i + 2, i + 2, 1])
    t.ok(
      Buffer.from((await store.fetchPrevious([{ key: keyOf(Buffer.from(`key${i}`)), main: KEYS + 2 }]))[0]!).includes(
        Buffer.alloc(1000, i),
      ),
    )
  }
})

t.test('refuses contradictory revisions', async (t) => {
  const { directories, receiver, stepped } = setup()
  const [first, second] = REVISIONS
  const broken = { ...first!, value: Buffer.from(first!.value!).fill(0xff, 5) }
  for (const rows of [[second!, first!], [first!, first!], [broken, second!], [broken]]) {
    const writer = await receiver.begin(messageAt(20))
    const receive = async (): Promise<void> => {
      for (const chunk of await chunksOf([...rows, ...appliedRows(index(20), 1)], CLUSTER, 20, 1))
        await writer!.write(chunk)
      await writer!.finish()
    }
    await t.rejects(receive(), CorruptStore)
    await writer!.abort()
    t.equal(directories.slots.size, 0)
  }
  t.same(stepped, [])
})

t.test('a snapshot that is already in the log is passed to consensus without its rows', async (t) => {
  const { receiver, stepped, directories } = setup()
  t.equal(await receiver.begin(messageAt(10)), undefined)
  t.equal(stepped.length, 1)
  t.equal(await receiver.begin(messageAt(0)), undefined)
  t.equal(stepped.length, 1)
  t.same(directories.steps, [])
})

t.test('receives one snapshot at a time; an aborted one removes its store', async (t) => {
  const { receiver, directories, receive } = setup()
  const first = await receiver.begin(messageAt(20))
  t.equal(await receiver.begin(messageAt(21)), undefined)
  await first!.write((await chunksAt(20))[0]!)
  const aborted = first!.abort()
  t.equal(await receiver.begin(messageAt(20)), undefined, 'not while its store is being removed')
  await aborted
  t.equal(directories.slots.size, 0)
  await receive(21)
  t.equal(directories.slots.size, 1)
})

t.test('refuses and removes incomplete rows, and those of another cluster or index', async (t) => {
  const { receiver, directories, stepped } = setup()
  for (const chunks of [(await chunksAt(20)).slice(0, -1), await chunksAt(20, 6n as ClusterId), await chunksAt(21)]) {
    const writer = await receiver.begin(messageAt(20))
    for (const chunk of chunks) await writer!.write(chunk)
    await t.rejects(writer!.finish(), MalformedRows)
    t.equal(directories.slots.size, 0)
  }
  const withoutIndex = await receiver.begin(messageAt(20))
  for (const chunk of await chunksOf([], CLUSTER, 20, 1)) await withoutIndex!.write(chunk)
  await t.rejects(withoutIndex!.finish(), MalformedRows)
  const writer = await receiver.begin(messageAt(20))
  await t.rejects(writer!.write(Buffer.alloc(100)), SnapshotUnusable, 'no disk for a database of etcd')
  await writer!.abort()
  t.equal(directories.slots.size, 0)
  t.same(stepped, [])
})

t.test('removes a store at once when consensus rejects its snapshot', async (t) => {
  const { directories, receive, receiver, state } = setup()
  state.accepts = false
  await receive(20)
  t.equal(directories.slots.size, 0)
  await t.rejects(receiver.take(pointAt(20)), SnapshotLost)
  state.accepts = true
  await receive(20)
  t.equal(directories.slots.size, 1)
})

t.test('a store that the log may begin with is not replaced', async (t) => {
  const { directories, receive, receiver } = setup()
  await receive(20)
  t.equal(await receiver.begin(messageAt(30)), undefined, 'consensus goes on from it')
  t.same(receivedPointOf(directories.slots.get('store.next')!), pointAt(20))
})

t.test('removes a store whose snapshot the log has overtaken', async (t) => {
  const { directories, installation, receiver, state } = setup()
  const writer = await receiver.begin(messageAt(20))
  for (const chunk of await chunksAt(20)) await writer!.write(chunk)
  state.committed = 25
  await writer!.finish()
  t.equal(directories.slots.size, 0)
  t.equal(installation.stage, 'idle')
})

t.test('waits until the unused slot is free', async (t) => {
  const { directories, receiver, state } = setup()
  let free = (_: StoreDirectory): void => undefined
  state.freeSlot = new Promise((resolve) => (free = resolve))
  const beginning = receiver.begin(messageAt(20))
  await Promise.resolve()
  t.same(directories.steps, [])
  free('store')
  await (await beginning)!.abort()
  t.same(directories.steps, ['remove store', 'open store', 'close store', 'remove store'])
})

t.test('close ends a transfer and keeps the rows for the next start', async (t) => {
  const { directories, receiver } = setup()
  const writer = await receiver.begin(messageAt(20))
  const [chunk] = await chunksAt(20)
  await writer!.write(chunk!)
  await receiver.close()
  t.equal(directories.steps.at(-1), 'close store.next')
  await rejects(t, writer!.write(chunk!), { message: 'the member is closing' })
  await writer!.abort()
  t.equal(directories.slots.size, 1)
  t.equal(await receiver.begin(messageAt(30)), undefined)
  await rejects(t, receiver.take(pointAt(20)), { message: 'the member is closing' })

  const other = setup()
  await other.receive(20)
  await other.receiver.close()
  t.equal(other.directories.steps.at(-1), 'close store.next')
  t.same(receivedPointOf(other.directories.slots.get('store.next')!), pointAt(20))
})

t.test('a snapshot whose key index does not fit is given up while it arrives', async (t) => {
  const { receive, stepped } = setup({
    ...unlimitedIndexes(silentLogger),
    check: ({ index }) => {
      if (index.size > KEYS / 2) throw new Error('not enough memory')
      return true
    },
  })
  await t.rejects(receive(42), /not enough memory/)
  t.same(stepped, [])
})

t.test("a snapshot whose key index does not fit beside the member's own arrives without one", async (t) => {
  const { receiver, receive } = setup({
    ...unlimitedIndexes(silentLogger),
    check: ({ index }) => index.size < KEYS / 2,
  })
  await receive(42)
  const { backend, rebuilder } = await receiver.take(pointAt(42))
  t.equal(rebuilder, undefined)
  t.equal((await openStore(backend)).indexedKeys, KEYS)
})
