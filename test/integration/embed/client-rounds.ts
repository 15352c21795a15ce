// Run by leaks.test.ts in a separate process: a client opens and closes everything it has, over and over, while its
// server is killed. With 50 or more ROUNDS, its connections are also cut. Prints what is left.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { writeHeapSnapshot } from 'node:v8'
import { connectWith } from '#src/client/index.ts'
import { nodeFileSystem, stayAwake, systemClock, systemRandom } from '#src/host/index.ts'
import { type EtcdClient, EtcdError, type Lease } from '#src/index.ts'
import { delay, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { relayTo } from './relay.ts'

/** How often each kind is opened in one pass. */
const ROUNDS = Number(process.env.ROUNDS ?? 25)
/** The first passes fill caches. */
const WARM_PASSES = 2
const PASSES = 4
/** Opened at the same time. */
const TOGETHER = 25
const TTL_S = 2
const SETTLE_MS = 60_000
const SETTLED_BYTES = 5_000

interface Shared {
  readonly client: EtcdClient
  readonly endpoint: string
  /** Lives as long as the program. */
  readonly signal: AbortSignal
  readonly session: Lease
}

type Kind = (shared: Shared, name: string) => Promise<unknown>

const KINDS: Readonly<Record<string, Kind>> = {
  watch: async ({ client, signal }, name) => {
    await using watch = client.watch(name, { signal })
    await watch.ready
    await client.put(name, '1')
    await watch.next()
  },
  'watch, left by its loop': async ({ client }, name) => {
    const put = client.put(name, '1')
    const { revision } = await put
    for await (const _ of client.watchPrefix(name, { from: revision })) break
  },
  follow: async ({ client, signal }, name) => {
    await using map = await client.follow(name, { signal })
    await client.put(name, '1')
    while (map.size === 0) await delay(1)
  },
  lease: async ({ client }, name) => {
    const lease = await client.lease(TTL_S)
    await client.put(name, '1', { lease }).finally(() => lease.revoke())
  },
  'lease that expires': async ({ client }) => client.lease(TTL_S, { keepAlive: false }),
  lock: async ({ client, signal }, name) => {
    await using _ = await client.lock(name, { ttl: TTL_S, signal })
    // It succeeds if the first lease has expired while the server was away.
    await (await client.tryLock(name))?.release()
  },
  election: async ({ client, signal }, name) => {
    await using leadership = await client.elect(name, 'a', { ttl: TTL_S, signal })
    // Once the lease has expired, no leader will come.
    for await (const _ of client.observe(name, { signal: leadership.signal })) break
    await leadership.proclaim('b')
  },
  observer: async ({ client, signal }, name) => {
    await client.put(`${name}/1`, 'a')
    for await (const _ of client.observe(name, { signal })) break
  },
  'lock of a session': async ({ client, session }, name) => {
    await using _ = await client.lock(name, { lease: session })
  },
  namespace: async ({ client }, name) => client.namespace(`${name}/`).put('a', '1'),
  'software transaction': async ({ client }, name) =>
    client.atomically(async (store) => store.put(name, `${(await store.get(name))?.value}`.slice(0, 1))),
  client: async ({ endpoint }) => (await open(endpoint)).close({ revokeLeases: true }),
}

/** Timers that the client has set. */
let timers = 0
/** While set, timers that are due wait here, so that the client starts no call. */
let held: (() => void)[] | undefined

const clock: typeof systemClock = {
  ...systemClock,
  after: (delayMs, callback) => {
    timers++
    let isOver = false
    const end = (): void => {
      if (!isOver) timers--
      isOver = true
    }
    const fire = (): void => {
      if (isOver) return
      end()
      callback()
    }
    const timer = systemClock.after(delayMs, () => (held === undefined ? fire() : held.push(fire)))
    return {
      cancel: () => {
        end()
        timer.cancel()
      },
    }
  },
}

const open = (endpoints: string): Promise<EtcdClient> => {
  const readFile = (path: string): Promise<Uint8Array> => nodeFileSystem().readFile(path)
  const lookup = (): Promise<string[]> => Promise.resolve([])
  return connectWith({ clock, random: systemRandom, stayAwake, readFile, lookup }, { endpoints, discoverMembers: true })
}

const bench = new Workbench()
// The server's log is kept in this heap, and on a busy machine it has a warning for each slow request.
const flags = ['--unsafe-no-fsync', '--auto-compaction-retention=1s', '--log-level=error']
const [member] = (await bench.makeCluster({ size: 1, flags })).members

const start = async (): Promise<void> => {
  member!.launch()
  const isReady = async (): Promise<boolean> => (await (await fetch(`${member!.clientUrl}/readyz`)).text()) === 'ok\n'
  await waitFor('ready server', () => isReady().catch(() => false), { timeoutMs: SETTLE_MS, detail: () => member!.log })
}

await start()
const relay = bench.own(await relayTo(member!.clientUrl))
const client = await open(relay.endpoint)

const gaugeOf = async (name: string): Promise<number> => {
  const text = await (await fetch(`${member!.clientUrl}/metrics`)).text()
  return Number(new RegExp(`^${name} (.*)$`, 'm').exec(text)?.[1])
}

interface Left {
  readonly timers: number
  readonly sockets: number
  readonly watchers: number
  readonly leases: number
}

const count = async (): Promise<Left> => ({
  timers,
  sockets: process.getActiveResourcesInfo().filter((name) => name.startsWith('TCPSocket')).length,
  watchers: await gaugeOf('etcd_debugging_mvcc_watcher_total'),
  leases: (await client.leases()).length,
})

const isNoMore = (left: Left, before: Left, moreTimers = 0): boolean =>
  left.timers <= before.timers + moreTimers &&
  left.sockets <= before.sockets &&
  left.watchers <= before.watchers &&
  left.leases <= before.leases

/** Waits until nothing more is freed: calls without a response end at their timeout. */
const settle = async (): Promise<void> => {
  performance.clearResourceTimings()
  for (let last = Infinity; ;) {
    for (let i = 0; i < 4; i++) {
      await delay(10)
      globalThis.gc?.()
    }
    const { heapUsed } = process.memoryUsage()
    if (last - heapUsed < SETTLED_BYTES) return
    last = heapUsed
    await delay(2000)
  }
}

/** Takes a heap snapshot while no call is under way: each would count with 13 kB. */
const snapshotAtRest = async (): Promise<string> => {
  await settle()
  const due = (held = [] as (() => void)[])
  await settle()
  const path = writeHeapSnapshot(join(bench.directory(), 'heap.json'))
  held = undefined
  for (const fire of due) fire()
  return path
}

interface HeapSnapshot {
  readonly snapshot: { readonly meta: { readonly node_fields: string[]; readonly node_types: [string[]] } }
  readonly nodes: readonly number[]
  readonly strings: readonly string[]
}

/**
 * Bytes of the objects in a heap snapshot. Left out are V8's code, which grows whenever a path is first taken, and its
 * caches for the text of numbers, which grow once by 64 kB.
 */
const objectBytes = (path: string): number => {
  const { snapshot, nodes, strings } = JSON.parse(readFileSync(path, 'utf8')) as HeapSnapshot
  const { node_fields: fields, node_types: types } = snapshot.meta
  const [type, name, size] = [fields.indexOf('type'), fields.indexOf('name'), fields.indexOf('self_size')]
  let bytes = 0
  for (let at = 0; at < nodes.length; at += fields.length) {
    const isCache = /^system \/ \w+StringCache$/.test(strings[nodes[at + name]!]!)
    if (!isCache && !['code', 'native', 'synthetic'].includes(types[0][nodes[at + type]!]!)) bytes += nodes[at + size]!
  }
  return bytes
}

/** A server that is gone may fail a call, but nothing may stay behind. */
const run = async (name: string, kind: Kind): Promise<void> => {
  for (let i = 0; i < ROUNDS; i += TOGETHER) {
    const problems: unknown[] = []
    const one = (_: unknown, key: number): Promise<unknown> =>
      kind(shared, `${name} ${key}`).catch((error: unknown) => problems.push(error))
    const all = Promise.all(Array.from({ length: TOGETHER }, one))
    if (i % (4 * TOGETHER) === TOGETHER) relay.cut()
    await all
    const other = problems.find((error) => !(error instanceof EtcdError))
    if (other !== undefined) throw new Error(name, { cause: other })
  }
}

const restart = async (): Promise<void> => {
  await delay(5)
  await member!.kill()
  await start()
}

const shared = {
  client,
  endpoint: relay.endpoint,
  signal: new AbortController().signal,
  session: await client.lease(600),
}
const chosen = Object.entries(KINDS).filter(([name]) => (process.argv[2] ?? name) === name)
const atFirst = await count()
let left = atFirst
const snapshots: string[] = []
for (let pass = 1; pass <= PASSES; pass++) {
  for (const [name, kind] of chosen) await run(name, kind)
  // Everything at once, while the server is away.
  await Promise.all([...chosen.map(([name, kind]) => run(name, kind)), restart()])
  if (pass !== WARM_PASSES && pass !== PASSES) continue
  // Leases that are not revoked take time to expire. The session keeps a timer for each lock whose request got no
  // response.
  await waitFor('end of what was opened', async () => isNoMore((left = await count()), atFirst, TOGETHER), {
    timeoutMs: SETTLE_MS,
    intervalMs: 100,
    detail: () => JSON.stringify({ atFirst, left }),
  })
  snapshots.push(await snapshotAtRest())
}
await shared.session.revoke()
// The first count had one lease too.
await client.lease(600)
await waitFor('end of the timers of the session', async () => isNoMore((left = await count()), atFirst), {
  timeoutMs: SETTLE_MS,
  detail: () => JSON.stringify({ atFirst, left }),
})
await client.close()
const heaps = snapshots.map(objectBytes)
await bench.close()
console.log(JSON.stringify({ growthBytes: heaps[1]! - heaps[0]! }))
