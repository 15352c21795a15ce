// A member without work sleeps, and gives back the memory of a single burst. After repeated bursts it may keep some,
// so the burst has a fixed size, and begins when the member has finished collecting the garbage of its start.
//
// Runs: alone
import { readFileSync, readdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { IDLE_MEMORY_PERIOD_MS } from '#src/env/index.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { anonymousBytes } from '../../support/memory-group.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const MIB = 2 ** 20
/** Raft's ten ticks, and a few for the look at the disk. */
const WAKE_UPS_MAX = 15
const PUTS = 300
const PUTS_AT_ONCE = 20
/** Full collections that belong together are two periods apart (src/host/idle-memory-reclaimer.ts). */
const SETTLED_MS = 2.5 * IDLE_MEMORY_PERIOD_MS

/** A thread wakes up once for each time that it has gone to sleep. */
const wakeUpsOf = (pid: number): number =>
  readdirSync(`/proc/${pid}/task`)
    .map((thread) => readFileSync(`/proc/${pid}/task/${thread}/status`, 'utf8'))
    .reduce((sum, status) => sum + Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(status)![1]), 0)

/** Waits until the member has stopped running full collections. */
async function settled(url: string): Promise<void> {
  let [last, sinceMs] = ['', 0]
  const hasStopped = async (): Promise<boolean> => {
    const metrics = await (await fetch(`${url}/metrics`)).text()
    const count = /^nodejs_gc_duration_seconds_count\{kind="major"\} (\d+)$/m.exec(metrics)![1]!
    if (count !== last) [last, sinceMs] = [count, performance.now()]
    return performance.now() - sinceMs >= SETTLED_MS
  }
  await waitFor('end of the collections', hasStopped, { intervalMs: IDLE_MEMORY_PERIOD_MS / 2, timeoutMs: 2 * HANG_MS })
}

t.test('a member at rest', { skip: process.platform === 'linux' ? false : 'needs /proc' }, async (t) => {
  const workbench = new Workbench(t)
  const { pid, endpoint, url } = await workbench.start('quorate')
  const client = workbench.own(new GrpcClient(endpoint))
  const emptyBytes = anonymousBytes(pid)
  const grownMib = (): number => (anonymousBytes(pid) - emptyBytes) / MIB
  await settled(url)

  let [puts, peakMib] = [0, 0]
  const put = () => client.call('KV/Put', { key: `k${++puts}`, value: Buffer.alloc(200_000, puts) })
  while (puts < PUTS) {
    await Promise.all(Array.from({ length: PUTS_AT_ONCE }, put))
    peakMib = Math.max(peakMib, grownMib())
  }
  t.ok(peakMib > 30, `grows by ${peakMib.toFixed(0)} MiB in the burst`)

  let perSecond = 0
  const sleeps = async (): Promise<boolean> => {
    const before = wakeUpsOf(pid)
    await sleep(2000)
    return (perSecond = (wakeUpsOf(pid) - before) / 2) <= WAKE_UPS_MAX
  }
  await waitFor('few wake-ups', sleeps, { detail: () => `${perSecond} a second` })
  await waitFor('the memory', () => grownMib() < 10, { detail: () => `${grownMib()} MiB more` })
  t.pass(`wakes up ${perSecond} times a second, and has ${grownMib().toFixed(0)} MiB more than at its start`)
})
