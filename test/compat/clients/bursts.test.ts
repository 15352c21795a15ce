// Bursts of large values reach clients with their default settings, live and from the history, on every way to a member.
// npm's etcd3 and Python's accept messages of 4 MiB; Go's, here in etcdctl, accepts any.
import { Etcd3 } from 'etcd3'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'
import t, { type Test } from 'tap'
import { Caller, PATIENT, logged, startProxy } from '../../integration/proxy/support.ts'
import { cleanEnvironment } from '../../support/child.ts'
import { freePort } from '../../support/ports.ts'
import { QUICK_START, missingReference } from '../../support/reference-etcd.ts'
import { findTool, missing, repositoryRoot } from '../../support/repository.ts'
import { serverCommand } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

/** Debian's own interpreter: others do not find its packages. */
const PYTHON = '/usr/bin/python3'
const noPython =
  spawnSync(PYTHON, ['-c', 'import etcd3']).status !== 0 && 'python3-etcd3 is missing (apt-get install python3-etcd3)'
const MESSAGE_BYTES_MAX = 4 << 20
/** Sizes of the values, which are put at once on one key. So all events but the first have a previous value. */
const BURST = [...Array<number>(5).fill(1_000_000), ...Array<number>(60).fill(50_000)]
const TOTAL_BYTES = BURST.reduce((sum, bytes) => sum + bytes)

interface Target {
  readonly workbench: Workbench
  readonly endpoint: string
  readonly key: string
  readonly revision: number
}

/** Opens a watch with previous values. The result returns the sizes of the values so far, and throws after a failure. */
type Client = (target: Target) => Promise<() => number[]>

const npm: Client = async ({ workbench, endpoint, key, revision }) => {
  const client = workbench.own(new Etcd3({ hosts: endpoint }))
  const watcher = client.watch().key(key).withPreviousKV().startRevision(`${revision}`).watcher()
  // A watcher would connect again after its client is closed.
  workbench.own({ close: () => watcher.cancel() })
  const sizes: number[] = []
  let failure: Error | undefined
  watcher.on('put', ({ value }) => sizes.push(value.length))
  watcher.on('disconnected', (error) => (failure ??= error)).on('error', (error) => (failure ??= error))
  await new Promise((connected) => watcher.once('connected', connected))
  return () => {
    if (failure !== undefined) throw failure
    return sizes
  }
}

const python: Client = async ({ workbench, endpoint, key, revision }) => {
  const script = join(repositoryRoot, 'test/compat/clients/burst.py')
  const child = workbench.spawn(PYTHON, [script, endpoint, key, `${revision}`, `${BURST.length}`])
  await waitFor('the watch', () => child.stdout !== '' || !child.running, PATIENT)
  return () => {
    if (child.stderr.includes('Traceback')) throw new Error(child.stderr)
    return [...child.stdout.matchAll(/^(\d+) \d+\n/gm)].map(([, size]) => Number(size))
  }
}

const go: Client = async ({ workbench, endpoint, key, revision }) => {
  const args = [`--endpoints=${endpoint}`, 'watch', key, '--prev-kv', `--rev=${revision}`]
  // The output is longer than a child's is kept.
  const file = join(workbench.directory(), 'events')
  writeFileSync(file, '')
  const command = ['-c', 'exec "$@" >>"$0"', file, findTool('etcdctl')!, ...args]
  const child = workbench.spawn('/bin/sh', command, { env: cleanEnvironment() })
  return () => {
    if (!child.running) throw new Error(child.stderr)
    // An event is its type, then key and value of the previous pair if there is one, and of the new one.
    const events = readFileSync(file, 'latin1').split('PUT\n').slice(1)
    const lines = events.map((event) => event.split('\n'))
    return lines.filter((each, i) => each.length === (i === 0 ? 3 : 5)).map((each) => each.at(-2)!.length)
  }
}

/** Reads the JSON gateway, and refuses lines of the size at which gRPC clients fail. */
const json: Client = async ({ workbench, endpoint, key, revision }) => {
  const request = { create_request: { key: btoa(key), prev_kv: true, start_revision: revision } }
  const ended = new AbortController()
  workbench.own({ close: () => ended.abort() })
  const init = { method: 'POST', body: JSON.stringify(request), signal: ended.signal }
  const input = Readable.fromWeb((await fetch(`http://${endpoint}/v3/watch`, init)).body!)
  const sizes: number[] = []
  let longest = 0
  const lines = createInterface({ input }).on('error', () => undefined)
  lines.on('line', (line) => {
    const { events = [] } = (JSON.parse(line) as { result: { events?: { kv: { value: string } }[] } }).result
    sizes.push(...events.map(({ kv }) => Buffer.byteLength(kv.value, 'base64')))
    longest = Math.max(longest, line.length)
  })
  return () => {
    if (longest > MESSAGE_BYTES_MAX) throw new Error(`a line has ${longest} bytes`)
    return sizes
  }
}

const CLIENTS = { npm, python, go, json }
const MISSING = { npm: false, python: noPython, go: missing('etcdctl'), json: false }
type Name = keyof typeof CLIENTS
let bursts = 0

/** Puts a burst through `writer`, which each client watches at `endpoint`. */
async function burst(t: Test, writer: string, endpoint: string, names: readonly Name[], fromHistory = true) {
  const workbench = new Workbench(t)
  const caller = workbench.own(new Caller(writer))
  const key = `burst-${++bursts}-`
  const target = { workbench, endpoint, key, revision: 1 + (await caller.put('other', '', PATIENT)) }
  const open = () => Promise.all(names.map(async (name) => (MISSING[name] ? undefined : CLIENTS[name](target))))
  const check = async (when: string, watches: Awaited<ReturnType<typeof open>>): Promise<void> => {
    for (const [i, sizesOf] of watches.entries()) {
      await t.test(`${names[i]}, ${when}`, { skip: MISSING[names[i]!] }, async (t) => {
        await waitFor('the events', () => sizesOf!().length >= BURST.length, PATIENT)
        t.same([sizesOf!().length, sizesOf!().reduce((sum, bytes) => sum + bytes)], [BURST.length, TOTAL_BYTES])
      })
    }
  }
  const live = await open()
  await Promise.all(BURST.map((bytes) => caller.put(key, 'v'.repeat(bytes), PATIENT)))
  await check('live', live)
  if (fromHistory) await check('from the history', await open())
}

t.test('quorate', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 1, flags: ['--max-learners=2'] })
  const { endpoint } = cluster.members[0]!
  await t.test('a member', (t) => burst(t, endpoint, endpoint, ['npm', 'python', 'go', 'json']))

  await t.test('the gRPC proxy', async (t) => {
    await burst(t, endpoint, (await startProxy(workbench, endpoint)).endpoint, ['npm', 'python'])
  })

  await t.test('the TCP gateway', async (t) => {
    const address = `127.0.0.1:${await freePort()}`
    const [program, first] = serverCommand('quorate', '3.7')
    const args = ['gateway', 'start', `--endpoints=${endpoint}`, `--listen-addr=${address}`]
    await logged(workbench.spawn(program, [...first, ...args]), 'ready to proxy client requests')
    await burst(t, endpoint, address, ['npm'])
  })

  await t.test('a read replica', async (t) => {
    const initialCluster = cluster.initialCluster()
    const replica = await cluster.prepare()
    await replica.start({ initialCluster, extra: ['--quorate-learner-reads', '--initial-cluster-state=auto'] })
    await waitFor('the end of the join', () => replica.log.includes('became a read replica'), PATIENT)
    await burst(t, endpoint, replica.endpoint, ['npm', 'json'])
  })
})

t.test('etcd', { skip: missingReference('3.7') }, async (t) => {
  const workbench = new Workbench(t)
  const { endpoint } = await workbench.start('reference', { flags: QUICK_START })
  // From its history, etcd sends the whole burst as one message.
  await t.test('a member', (t) => burst(t, endpoint, endpoint, ['npm', 'python', 'go'], false))

  await t.test("behind quorate's gRPC proxy", async (t) => {
    await burst(t, endpoint, (await startProxy(workbench, endpoint)).endpoint, ['npm', 'python'])
  })
})
