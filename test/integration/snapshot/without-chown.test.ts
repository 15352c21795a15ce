// Imports etcd's data, and rotates a log, in a sandbox that kills the process for changing the owner of a file.
import { execFileSync } from 'node:child_process'
import { chmodSync, chownSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.ts'
import { missingCompiler } from '../../crash/failing-disk.ts'
import type { RangeResponse } from '../../support/messages.ts'
import { QUICK_START } from '../../support/reference-etcd.ts'
import { missing, repositoryRoot } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'

function compileSandbox(workbench: Workbench, ...flags: string[]): string {
  const sandbox = join(workbench.directory(), 'without-chown')
  execFileSync('cc', [...flags, '-o', sandbox, join(repositoryRoot, 'test/integration/snapshot/without-chown.c')])
  return sandbox
}

t.test(
  'the import and the plan of a start call no chown',
  { skip: missingCompiler() || missing('etcd') },
  async (t) => {
    const workbench = new Workbench(t)
    const sandbox = compileSandbox(workbench)
    const quorate = [process.execPath, join(repositoryRoot, 'bin/quorate.js')]
    const member = (await workbench.startCluster({ kind: 'reference', size: 1, flags: QUICK_START })).members[0]!
    const key = Buffer.from('k')
    await member.client.call('KV/Put', { key, value: Buffer.from('of etcd') })
    await member.terminate()

    await member.start({ command: [sandbox, ...quorate] })
    const { kvs } = await member.client.call<RangeResponse>('KV/Range', { key })
    t.equal(String(kvs[0]?.value), 'of etcd')
    await member.terminate()

    const plan = workbench.spawn(sandbox, [...quorate, 'verify', '--plan', '--data-dir', member.dataDir])
    matches(t, await plan.exited, { code: 0 }, plan.stderr)
  },
)

const ROTATES = `
  import { RotatingFile } from '${import.meta.resolve('#src/host/rotating-file.ts')}'
  const file = new RotatingFile(process.argv[1], { maxSizeBytes: 1, compress: true }, console.error)
  file.write('new')
  await file.close()
`

t.test(
  'a rotation keeps the group of a log if the filter allows it, and the mode in any case',
  { skip: missingCompiler() || (process.getuid?.() !== 0 && 'needs root') },
  async (t) => {
    const workbench = new Workbench(t)
    for (const [verdict, gid] of Object.entries({ KILL_PROCESS: 0, 'ERRNO|1': 0, ALLOW: 4343 })) {
      const cwd = workbench.directory()
      const path = join(cwd, 'etcd.log')
      writeFileSync(path, 'old')
      chownSync(path, 0, 4343)
      chmodSync(path, 0o640)
      const sandbox = compileSandbox(workbench, `-DVERDICT=SECCOMP_RET_${verdict}`)
      execFileSync(sandbox, [process.execPath, '--input-type=module', '-e', ROTATES, path], { cwd })
      matches(t, statSync(path), { size: 3, mode: 0o100640, gid }, verdict)
    }
  },
)
