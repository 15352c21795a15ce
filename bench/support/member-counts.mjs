// Counts what a running member does. The kernel counts system calls (through perf, which unlike strace does not slow
// them down) and wake-ups for any server; counted-member.mjs adds the bytes and messages of quorate. Linux only.
import { spawnSync } from 'node:child_process'
import { readFileSync, readdirSync } from 'node:fs'
import { Child } from '../../dist-test/test/support/child.js'
import { waitFor } from '../../dist-test/test/support/wait.js'

/** Flags of Node.js for a member whose bytes are counted. */
export const COUNTING_FLAGS = [`--import=${new URL('counted-member.mjs', import.meta.url)}`]

const calls = (...names) => names.map((name) => `syscalls:sys_enter_${name}`)
const TRACEPOINTS = {
  'system calls': ['raw_syscalls:sys_enter'],
  'futex calls': calls('futex'),
  'read and write calls': calls('read', 'write', 'writev'),
  'disk reads (pread)': calls('pread64'),
  'disk writes (pwrite)': calls('pwrite64', 'pwritev'),
  'fsync, fdatasync': calls('fsync', 'fdatasync'),
}
const PERF_STAT = ['stat', '-x,', '-e', Object.values(TRACEPOINTS).flat().join()]

/** Reason why nothing can be counted here; false when it can. */
export const cannotCount = () =>
  spawnSync('perf', [...PERF_STAT, 'true']).status !== 0 &&
  'counts need perf (Debian: linux-perf), and the permission to read tracepoints, which root has'

/** Resolves with a function that stops counting, and returns the counts by name. */
export async function startCounting(server) {
  await reportOf(server)
  // perf starts its command once it counts, and stops when the command ends.
  const perf = new Child('perf', [...PERF_STAT, '-p', `${server.pid}`, '--', 'sh', '-c', 'echo counting; exec cat'])
  await waitFor('perf to count', () => perf.stdout !== '', { detail: () => perf.stderr })
  const before = wakeUpsOf(server.pid)
  return async () => {
    const after = wakeUpsOf(server.pid)
    perf.endInput()
    await perf.exited
    const counted = new Map(perf.stderr.split('\n').map((line) => [line.split(',')[2], Number.parseInt(line)]))
    const total = (events) => events.reduce((sum, event) => sum + counted.get(event), 0)
    return {
      ...Object.fromEntries(Object.entries(TRACEPOINTS).map(([name, events]) => [name, total(events)])),
      'wake-ups': after.all - before.all,
      'wake-ups of the main thread': after.main - before.main,
      ...(await reportOf(server)),
    }
  }
}

/** A thread wakes up once for each time that it has gone to sleep. */
function wakeUpsOf(pid) {
  const of = (thread) =>
    Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/task/${thread}/status`, 'utf8'))[1])
  return { main: of(pid), all: readdirSync(`/proc/${pid}/task`).reduce((sum, thread) => sum + of(thread), 0) }
}

/** Returns the counts of counted-member.mjs since its previous report. */
async function reportOf(server) {
  if (server.kind === 'etcd') return {}
  const reports = () => [...server.log.matchAll(/^counts: (.*)\n/gm)]
  const { length } = reports()
  process.kill(server.pid, 'SIGUSR2')
  return JSON.parse((await waitFor('the counts of a member', () => reports()[length]))[1])
}
