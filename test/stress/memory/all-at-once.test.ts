// A member under a limit of 256 MiB meets a full key index, slow watchers and large requests at the same time.
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { Cluster } from '../../support/cluster.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { MemoryGroup, anonymousBytes } from '../../support/memory-group.ts'
import type { RangeResponse, WatchResponse } from '../../support/messages.ts'
import { LONG_REQUEST_TIMEOUT } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const MIB = 1024 * 1024
const LIMIT_BYTES = 256 * MIB
const SLOW_CLIENTS = 40
/** Each client also has this many idle watchers with long keys, which fill most of the clients' memory. */
const IDLE_WATCHERS = 90
const WRITERS = 48
const WRITES_EACH = 4
const VALUE = Buffer.alloc(1_400_000, 'v')
const PATIENT = { timeoutMs: 240_000 }
/** Long keys fill the index with few requests. */
const keyOf = (i: number): Buffer => Buffer.from(`key/${i}/`.padEnd(4000, 'x'))
const largeKeyOf = (i: number): Buffer => Buffer.from(`large/${i % 8}`)
const LARGE = { key: Buffer.from('large/'), range_end: Buffer.from('large0') }

await t.test('a member survives a full index, slow watchers and large requests at once', async (t) => {
  const workbench = new Workbench()
  const group = new MemoryGroup(LIMIT_BYTES)
  t.teardown(() => workbench.close().then(() => group.close()))
  let pid = 0
  const cluster = await Cluster.start({
    kind: 'quorate',
    size: 1,
    directory: workbench.directory(),
    flags: [...LONG_REQUEST_TIMEOUT],
    spawn: (path, args) => {
      const child = workbench.spawn(...group.command(path, args))
      pid = child.pid
      return child
    },
  })
  const member = workbench.own(cluster).members[0]!
  const connect = (): GrpcClient => workbench.own(new GrpcClient(member.endpoint, PATIENT))
  const usedBytes = async (): Promise<Record<string, number>> => {
    // The test reports a member that was killed when its writers have ended.
    const text = await fetch(`${member.clientUrl}/metrics`).then(
      (response) => response.text(),
      () => '',
    )
    const lines = text.matchAll(/^quorate_memory_used_bytes\{holder="(\w+)"\} (\S+)$/gm)
    return Object.fromEntries([...lines].map(([, holder, bytes]) => [holder!, Number(bytes)]))
  }
  let peakBytes = 0
  const sampler = setInterval(() => (peakBytes = Math.max(peakBytes, anonymousBytes(pid))), 20)
  t.teardown(() => clearInterval(sampler))

  const client = connect()
  for (let i = 0; i < 8; i++) await client.call('KV/Put', { key: largeKeyOf(i) })
  let keys = 0
  for (; ; keys += 100) {
    const success = Array.from({ length: 100 }, (_, i) => ({ request_put: { key: keyOf(keys + i) } }))
    const outcome = await client.attempt('KV/Txn', { success })
    if (outcome.ok) continue
    t.match(outcome.failure.details, /no memory for new keys: the key index takes \d+MiB of 119MiB/)
    break
  }

  const slow = Array.from({ length: SLOW_CLIENTS }, connect)
  for (const each of slow) {
    const stream = each.stream<WatchResponse>('Watch/Watch')
    for (let i = 0; i < IDLE_WATCHERS; i++) stream.send({ create_request: { key: keyOf(i) } })
    stream.send({ create_request: LARGE })
    for (let i = 0; i <= IDLE_WATCHERS; i++) await stream.next(PATIENT.timeoutMs)
    stream.pause()
  }

  const failures: string[] = []
  const write = async (writer: number): Promise<void> => {
    for (let i = 0; i < WRITES_EACH && member.running; i++) {
      const outcome = await client.attempt('KV/Put', { key: largeKeyOf(writer), value: VALUE })
      if (!outcome.ok) failures.push(outcome.failure.details)
    }
  }
  const load = { isRunning: true }
  const writing = Promise.all(Array.from({ length: WRITERS }, (_, i) => write(i))).finally(
    () => (load.isRunning = false),
  )
  const peaks: Record<string, number> = {}
  for (; load.isRunning; await sleep(100)) {
    for (const [holder, bytes] of Object.entries(await usedBytes())) peaks[holder] = Math.max(peaks[holder] ?? 0, bytes)
  }
  await writing
  if (!member.running)
    throw new Error(`the member ended at ${Math.ceil(peakBytes / MIB)} MiB: ${member.log.slice(-500)}`)
  t.same(failures, [], 'large writes wait, and none is refused')
  const { kvs } = await connect().call<RangeResponse>('KV/Range', LARGE)
  t.ok(kvs.length === 8 && kvs.every(({ value }) => value.equals(VALUE)), 'a new client reads them')
  t.ok(peaks.watch_backlogs! + peaks.send_queues! > MIB, 'events have waited for the slow watchers')

  for (const each of slow) each.close()
  await waitFor('the end of the writes', async () => (await usedBytes()).proposals === 0)
  const inMib = Object.entries(peaks).map(([holder, bytes]) => `${holder} ${(bytes / MIB).toFixed(1)}`)
  t.comment(`${keys} keys; cgroup: ${group.isEnforced}; peaks in MiB: ${inMib.join(', ')}`)
  t.ok(member.running)
  t.ok(peakBytes < LIMIT_BYTES, `anonymous memory peaks at ${Math.ceil(peakBytes / MIB)} MiB`)
})
