// A member without work sleeps, and gives back the memory of its last burst.
import { readFileSync, readdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { GrpcClient } from '../../support/grpc-client.js'
import { anonymousBytes } from '../../support/memory-group.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'

const MIB = 2 ** 20
/** Raft's ten ticks, and a few for the look at the disk. */
const WAKE_UPS_MAX = 15

/** A thread wakes up once for each time that it has gone to sleep. */
const wakeUpsOf = (pid: number): number =>
  readdirSync(`/proc/${pid}/task`)
    .map((thread) => readFileSync(`/proc/${pid}/task/${thread}/status`, 'utf8'))
    .reduce((sum, status) => sum + Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(status)![1]), 0)

t.test('a member at rest', { skip: process.platform === 'linux' ? false : 'needs /proc' }, async (t) => {
  const workbench = new Workbench(t)
  const { pid, endpoint } = await workbench.start('quorate')
  const client = workbench.own(new GrpcClient(endpoint))
  const emptyBytes = anonymousBytes(pid)
  const grownMib = (): number => (anonymousBytes(pid) - emptyBytes) / MIB
  const patience = { timeoutMs: 120_000, detail: () => `${grownMib()} MiB more` }

  // A member also gives memory back during a burst, so the burst goes on until the member has grown.
  let puts = 0
  const put = () => client.call('KV/Put', { key: `k${++puts}`, value: Buffer.alloc(200_000, puts) })
  const grows = async (): Promise<boolean> => {
    await Promise.all(Array.from({ length: 20 }, put))
    return puts >= 300 && grownMib() > 30
  }
  await waitFor('growth in a burst', grows, { ...patience, intervalMs: 0 })

  let perSecond = 0
  const sleeps = async (): Promise<boolean> => {
    const before = wakeUpsOf(pid)
    await sleep(2000)
    return (perSecond = (wakeUpsOf(pid) - before) / 2) <= WAKE_UPS_MAX
  }
  await waitFor('few wake-ups', sleeps, { detail: () => `${perSecond} a second` })
  await waitFor('the memory', () => grownMib() < 10, patience)
  t.pass(`wakes up ${perSecond} times a second, and has ${grownMib().toFixed(0)} MiB more than at its start`)
})
