// Each kind of call arrives as a crowd, with large messages, at a member in a cgroup of 256 MiB. The member survives,
// and its process holds no memory that the ledger does not know.
// Runs: long
import t, { type Test } from 'tap'
import { quoratepb } from '#src/proto/index.js'
import { GrpcClient, encodeRequest, methodNames } from '../../support/grpc-client.js'
import { MemoryGroup, anonymousBytes } from '../../support/memory-group.js'
import { programWith } from '../../support/program.js'
import { LONG_REQUEST_TIMEOUT, Server } from '../../support/server.js'
import { delay, waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'
import { LEASES, ON_EMPTY_STORE, ON_FILLED_STORE, STORED, type Shape, keyOf } from './calls.js'
import { Crowd, LARGE, framed, padded } from './crowd.js'

const MIB = 1024 * 1024
/** Memory outside the ledger: the share `runtime`, garbage in half of the rest, and its growth until a collection. */
const UNCOUNTED_BYTES_MAX = (112 + 72 + 16) * MIB
/** Several times what the member admits at once. Calls that hold more than their request come in larger crowds. */
const CALLS_DEFAULT = 32
/** Large requests on calls that stay open come this many at a time, so that their uploads are not refused. */
const UPLOADS = 8
const TRANSIENT = ['proposals', 'large_reads', 'send_queues', 'partial_requests', 'watchers', 'watch_backlogs']

const LIMIT_BYTES = 256 * MIB
const timeout = 1_200_000

t.setTimeout(timeout)

for (const [store, table] of Object.entries({ filled: ON_FILLED_STORE, empty: ON_EMPTY_STORE })) {
  const group = new MemoryGroup(LIMIT_BYTES)
  const skip = !group.isEnforced && 'no cgroup with a memory limit can be made (it takes Linux, and root)'
  await t.test(`crowds stay within the limit and the ledger: ${store} store`, { skip, timeout }, async (t) => {
    const workbench = new Workbench()
    t.teardown(() => workbench.close().finally(() => group.close()))
    const [path, args] = group.command(...programWith([]))
    const flags = [...LONG_REQUEST_TIMEOUT, '--bcrypt-cost=4']
    const dataDir = workbench.directory()
    const server = await Server.start({ kind: 'quorate', command: [path, ...args], dataDir, flags })
    workbench.own({ close: async () => void (await server.kill()) })
    if (store === 'filled') await fill(workbench.own(new GrpcClient(server.endpoint, { timeoutMs: timeout })))
    for (const [method, shapes] of Object.entries<readonly Shape[]>(table))
      for (const shape of shapes) await check(t, server, method, shape)
  })
}

async function check(t: Test, server: Server, method: string, shape: Shape): Promise<void> {
  const { title, calls = CALLS_DEFAULT, responseBytes = 0, doneWith, fails } = shape
  const name = title === undefined ? method : `${method}, ${title}`
  const crowd = new Crowd(server.url)
  const sent = send(crowd, method, shape).then(() => drained(server, ['proposals', 'partial_requests', 'large_reads']))
  const uncountedBytes = await peakUncounted(server, sent).finally(() => crowd.close())
  if (!server.running) throw new Error(`${name}: the member has ended: ${server.log.slice(-500)}`)
  t.ok(uncountedBytes < UNCOUNTED_BYTES_MAX, `${name}: ${Math.ceil(uncountedBytes / MIB)} MiB beside the ledger`)
  const failures = Object.keys(crowd.outcomes).filter((text) => text !== 'ok' && fails?.test(text) !== true)
  const unanswered = doneWith === undefined ? Object.values(crowd.outcomes).reduce((left, n) => left - n, calls) : 0
  const missingBytes = Math.max(0, calls * responseBytes - crowd.receivedBytes)
  t.same({ failures, unanswered, missingBytes }, { failures: [], unanswered: 0, missingBytes: 0 }, `${name}: served`)
  await drained(server, TRANSIENT)
}

async function fill(client: GrpcClient): Promise<void> {
  for (const prefix of ['large', 'medium', 'small'] as const) {
    const [length, sizeBytes] = STORED[prefix]
    const value = LARGE.subarray(0, sizeBytes)
    for (let i = 0; i < length; i += 8)
      await Promise.all(
        Array.from({ length: 8 }, (_, n) => client.call('KV/Put', { key: keyOf(prefix, i + n), value })),
      )
  }
  await Promise.all(Array.from({ length: LEASES }, (_, i) => client.call('Lease/LeaseGrant', { ID: i + 1, TTL: 3600 })))
}

async function send(crowd: Crowd, method: string, shape: Shape): Promise<void> {
  const { request = {}, calls = CALLS_DEFAULT, doneWith = 'status', responseBytes, isCompressed } = shape
  const isHealth = method.startsWith('Health')
  const known = methodNames.find(
    (name) => name.includes('.Health/') === isHealth && name.endsWith(`/${method.replace(/^Health/, '')}`),
  )
  const frameOf = (fields: object): Uint8Array[] => {
    const bytes = known === undefined ? Buffer.alloc(0) : encodeRequest(known, fields)
    return framed(responseBytes === undefined && bytes.length < LARGE.length ? padded(bytes) : [bytes], isCompressed)
  }
  const shared = typeof request === 'function' ? undefined : frameOf(request)
  const frames = Array.from({ length: calls }, (_, i) => shared ?? frameOf((request as (i: number) => object)(i)))
  const path = `/${known ?? `${quoratepb.InspectService.name}/${method}`}`
  const atOnce = doneWith !== 'status' && responseBytes === undefined ? UPLOADS : calls
  await crowd.open()
  while (frames.length > 0)
    await Promise.all(frames.splice(0, atOnce).map((frame) => crowd.call(path, frame, doneWith, shape.timeout)))
}

/** Returns the most memory that the process had beyond the ledger's, until just after `work`. */
async function peakUncounted(server: Server, work: Promise<void>): Promise<number> {
  const ended = work.then(() => true)
  ended.catch(() => undefined)
  let peakBytes = 0
  const sample = async (): Promise<void> => {
    const beforeBytes = anonymousBytes(server.pid)
    const heldBytes = [...(await held(server)).values()].reduce((sum, bytes) => sum + bytes, 0)
    peakBytes = Math.max(peakBytes, Math.min(beforeBytes, anonymousBytes(server.pid)) - heldBytes)
  }
  try {
    while (!(await Promise.race([ended, delay(250).then(() => false)]))) await sample()
    await sample()
  } catch (error) {
    // The connections of a killed member end before its exit is reported.
    await Promise.race([server.exited, delay(2000)])
    if (server.running) throw error
  }
  return peakBytes
}

/** Returns the ledger's bytes by holder. */
async function held({ url }: Server): Promise<Map<string, number>> {
  const text = await (await fetch(`${url}/metrics`)).text()
  const lines = text.matchAll(/^quorate_memory_used_bytes\{holder="(?!runtime)(\w+)"\} (\S+)$/gm)
  return new Map([...lines].map(([, holder, bytes]) => [holder!, Number(bytes)]))
}

async function drained(server: Server, holders: readonly string[]): Promise<void> {
  await waitFor(`the release of ${holders.join(', ')}`, async () => {
    const bytes = await held(server)
    return holders.every((holder) => bytes.get(holder) === 0)
  })
}
