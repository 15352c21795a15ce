// The watches, maps and locks of quorate's client deliver everything in random programs, on quorate and on etcd.
import t from 'tap'
import { seedsToRun } from '#support/base.ts'
import { missingReference } from '../../../support/reference-etcd.ts'
import { LONG_REQUEST_TIMEOUT } from '../../../support/server.ts'
import { Workbench } from '../../../support/workbench.ts'
import { DELIVERED, runProgram } from './run.ts'
import { SHARED_STREAM_PROGRAM, randomProgram } from './steps.ts'

const ETCD_FLAGS = ['--heartbeat-interval=100', '--election-timeout=500']
const PROGRAMS = [
  // The program of seed 8 restarts its server.
  ...seedsToRun(1, [8]).map((seed) => [`SEED=${seed}`, randomProgram(seed)] as const),
  ['watches that share a stream', SHARED_STREAM_PROGRAM] as const,
]

t.setTimeout(0)
t.jobs = 2
for (const [name, kind, flags, skip] of [
  ['quorate', 'quorate', LONG_REQUEST_TIMEOUT, false],
  ['etcd 3.7', 'reference', ETCD_FLAGS, missingReference('3.7')],
] as const) {
  t.test(`on ${name}`, { skip, timeout: 0 }, async (t) => {
    const { members } = await new Workbench(t).startCluster({ kind, size: 1, flags: ['--unsafe-no-fsync', ...flags] })
    for (const [title, steps] of PROGRAMS) {
      const outcomes = [...(await runProgram(steps, members[0]!))]
      const faults = outcomes.filter(([, outcome]) => outcome !== DELIVERED)
      t.same(faults, [], `${title}: ${outcomes.length} watches, maps and locks`)
    }
  })
}
