// The client keeps its promises while its servers are killed, stopped, cut off and compacted. SEED repeats a run's
// choices; SECONDS=3600 is the long run, for each server. Most calls must succeed within a short timeout.
//
// Runs: alone
import t from 'tap'
import { runSeed } from '#support/base.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { Workbench } from '../../support/workbench.ts'
import type { Subject } from './cluster.ts'
import { runClients } from './run.ts'

const SEED = runSeed()
const SECONDS = Number(process.env.SECONDS ?? 12)
const SUBJECTS: Readonly<Record<string, Subject>> = {
  quorate: { kind: 'quorate' },
  'etcd 3.7': { kind: 'reference', version: '3.7' },
}

t.setTimeout(0)

for (const [name, subject] of Object.entries(SUBJECTS)) {
  const skip = subject.version !== undefined && missingReference(subject.version)
  t.test(`20 clients of a three-member cluster of ${name}`, { skip }, async (t) => {
    const options = { subject, seed: SEED, seconds: SECONDS, say: (line: string) => t.comment(line) }
    const { problems, ...report } = await runClients(new Workbench(t), options)
    t.comment(`note: ${JSON.stringify(report)}`)
    t.same(problems, [])
    t.ok(report.changes > 100 && report.calls > report.failed * 2, 'the clients worked')
  })
}
