// `npm run bench -- --proxy`: the gRPC proxies of etcd 3.7 and quorate in turn, each in front of one member of etcd
// 3.7.
//
// Every row of every round gets a fresh member and proxy. Figures are medians; CPU and memory are those of the proxy.
// Memory is the part that is not backed by files.
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { Child } from '../../test/support/child.ts'
import { freePort } from '../../test/support/ports.ts'
import { waitFor } from '../../test/support/wait.ts'
import { BenchServer, memoryOf } from './bench-server.mjs'
import { sized } from './brief.mjs'
import { runLoad } from './grpc-load.mjs'
import { LoadConnection, targetOf } from './load-connection.mjs'
import { cpuSecondsOf } from './measured-child.mjs'
import { RawClient } from './raw-client.mjs'
import { PUT, RANGE, WATCH, putRequest, rangeRequest, smallGet, smallPut, watchCreateRequest } from './requests.mjs'

const PATIENCE = { timeoutMs: 200_000, intervalMs: 5 }
/** Warm-up is counted in calls, since V8 compiles by the number of calls. */
const WARMUP_CALLS = sized(30_000, 10)
const CLIENTS = sized(100, 2)
const VALUE = Buffer.from('changed value')
const NO_END = Buffer.alloc(0)

/** `target` is the highest ratio of quorate's figures to etcd's. */
export const PROXY_ROWS = [
  { title: 'member restarts under 50,000 watchers of one key', target: 1, run: restart },
  { title: '2,000 watchers of distinct keys', target: 1, run: distinctKeys },
  { title: '6 MB at a round trip of 20 ms', target: 1, run: farList },
  { title: 'put, 100 clients', target: 0.5, run: (scene) => calls(scene, PUT, smallPut) },
  { title: 'get, 100 clients', target: 0.5, run: (scene) => calls(scene, RANGE, smallGet) },
  { title: 'new watch, 100 clients', target: 0.5, run: newWatches },
]

export async function runProxyRow({ run }, kind, seconds) {
  const scene = new Scene(kind, seconds)
  try {
    await scene.member.start()
    return await run(scene)
  } finally {
    await scene.close()
  }
}

class Scene {
  member = new BenchServer('etcd')
  /** Everything else that has to be closed. */
  opened = []
  /** Watchers of all clients that are confirmed, and their events. */
  created = 0
  events = 0
  /** Revision from which watchers start again. */
  resumeAt = 0
  #kind
  #proxy

  constructor(kind, seconds) {
    this.#kind = kind
    this.seconds = seconds
  }

  /** Resolves with a client of the proxy when that has passed a read on. */
  async startProxy(memberPort = this.member.port) {
    this.port = await freePort()
    this.#proxy = new Child(...new BenchServer(this.#kind).proxyCommand(this.port, `127.0.0.1:${memberPort}`))
    const client = await waitFor('proxy', () => this.client(this.port).catch(() => undefined), PATIENCE)
    await client.call(RANGE, rangeRequest(Buffer.from('a'), Buffer.from('b')))
    return client
  }

  async client(port) {
    const client = await RawClient.open(port)
    this.opened.push(client)
    return client
  }

  /**
   * Resolves with a function that creates a watcher, on a connection and stream of its own. etcd's proxy ends a stream
   * when it is busy; the watchers are then created again, as a client would.
   */
  async watchStream(onCreated) {
    const keys = []
    let [id, created, events] = [undefined, 0, 0]
    const send = (key, startRevision) => {
      const request = watchCreateRequest(Buffer.from(key), NO_END, startRevision)
      if (id === undefined) id = connection.openStream(WATCH, request)
      else connection.send(id, request)
    }
    const connection = new LoadConnection(targetOf(this.port), {
      onMessage: (_, bytes, start, end) => {
        if (bytes.subarray(start, end).includes(VALUE)) return void (events++, this.events++)
        created++
        this.created++
        onCreated?.()
      },
      onEnd: () => {
        this.created -= created
        this.events -= events
        ;[id, created, events] = [undefined, 0, 0]
        for (const key of keys) send(key, this.resumeAt)
      },
      onReset: () => undefined,
    })
    this.opened.push(connection)
    await connection.open()
    return (key) => send(keys[keys.push(key) - 1], 0)
  }

  cpuSeconds() {
    return cpuSecondsOf(this.#proxy.pid)
  }

  ownMib() {
    return memoryOf(this.#proxy.pid).ownMib
  }

  /** Returns the number of Watch streams that the member has got since its start. */
  async streams() {
    return Number(/^grpc_server_started_total\{.*"Watch".*\} (.*)/m.exec(await this.member.metrics())[1])
  }

  async close() {
    for (const each of this.opened) each.close()
    this.#proxy?.signal('SIGKILL')
    await this.#proxy?.exited
    await this.member.close()
  }
}

/** The time runs from the member's first response until every watcher has the next event. */
async function restart(scene) {
  const count = sized(50_000, 10)
  await scene.startProxy()
  for (let i = 0; i < CLIENTS; i++) {
    const watch = await scene.watchStream()
    for (let j = 0; j < count / CLIENTS; j++) watch('config')
  }
  await waitFor('watchers', () => scene.created === count, PATIENCE)
  await scene.member.stop('SIGKILL')
  await scene.member.start()
  const startedMs = performance.now()
  scene.resumeAt = 2
  await (await scene.client(scene.member.port)).call(PUT, putRequest(Buffer.from('config'), VALUE))
  let peakMib = 0
  const hasAllEvents = () => {
    peakMib = Math.max(peakMib, scene.ownMib())
    return scene.events >= count
  }
  await waitFor('events', hasAllEvents, PATIENCE)
  return { seconds: (performance.now() - startedMs) / 1000, MiB: peakMib, streams: await scene.streams() }
}

async function distinctKeys(scene) {
  await scene.startProxy()
  const watch = await scene.watchStream()
  const count = sized(2000, 10)
  for (let i = 0; i < count; i++) watch(`service/${i}`)
  await waitFor('watchers', () => scene.created === count, PATIENCE)
  return { streams: await scene.streams() }
}

async function farList(scene) {
  const direct = await scene.client(scene.member.port)
  for (let i = 0; i < sized(600, 2); i++)
    await direct.call(PUT, putRequest(Buffer.from(`big/${i}`), Buffer.alloc(10_000)))
  const relay = createServer({ noDelay: true }, (near) => {
    const far = connect({ port: scene.member.port, host: '127.0.0.1', noDelay: true })
    for (const [from, to] of [
      [near, far],
      [far, near],
    ]) {
      from.on('data', (bytes) => setTimeout(() => to.write(bytes), 10))
      from.on('error', () => undefined).on('close', () => to.destroy())
    }
  })
  scene.opened.push(relay)
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  const client = await scene.startProxy(relay.address().port)
  const times = []
  for (let i = 0; i < sized(30, 3); i++) {
    const startedMs = performance.now()
    await client.call(RANGE, rangeRequest(Buffer.from('big/'), Buffer.from('big0')))
    times.push(performance.now() - startedMs)
  }
  return { 'ms, first': times[0], 'ms, later': times.slice(1).sort((a, b) => a - b)[(times.length >> 1) - 1] }
}

async function calls(scene, path, payload) {
  const client = await scene.startProxy()
  await Promise.all(Array.from({ length: sized(1000, 10) }, (_, i) => client.call(PUT, smallPut(i))))
  let cpuSeconds = 0
  let started = 0
  const run = await runLoad({
    targets: [targetOf(scene.port)],
    connections: CLIENTS,
    calls: CLIENTS,
    path,
    payload: (i) => payload((started = i) % 1000),
    seconds: scene.seconds,
    warmupSeconds: 0,
    probe: {
      begin: () =>
        waitFor('warm-up', () => started >= WARMUP_CALLS, PATIENCE).then(() => (cpuSeconds = scene.cpuSeconds())),
      end: () => ({ used: scene.cpuSeconds() - cpuSeconds }),
    },
  })
  if (run.errors > 0) throw new Error(`${run.errors} calls failed`)
  return { 'CPU us': (run.used * 1e6) / run.calls }
}

/** Each client creates a watcher of a new key when its last one is confirmed. The first half warms the proxy up. */
async function newWatches(scene) {
  const half = sized(10_000, 10)
  await scene.startProxy()
  let [sent, allowed] = [0, 0]
  const clients = []
  for (let i = 0; i < CLIENTS; i++) {
    const next = () => sent < allowed && watch(`service/${sent++}`)
    const watch = await scene.watchStream(next)
    clients.push(next)
  }
  let cpuSeconds
  for (allowed of [half, 2 * half]) {
    cpuSeconds = scene.cpuSeconds()
    for (const next of clients) next()
    await waitFor('watchers', () => scene.created === allowed, PATIENCE)
  }
  return { 'CPU us': ((scene.cpuSeconds() - cpuSeconds) * 1e6) / half }
}
