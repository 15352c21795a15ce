// Imports etcd's data in a sandbox that kills the process for changing the owner of a file.
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.js'
import { missingCompiler } from '../../crash/failing-disk.js'
import type { RangeResponse } from '../../support/messages.js'
import { QUICK_START } from '../../support/reference-etcd.js'
import { missing, repositoryRoot } from '../../support/repository.js'
import { Workbench } from '../../support/workbench.js'

/** Node.js 20 copies files without chown, so a newer one runs the program if scripts/install/node.sh got it. */
const NODE =
  [26, 24].map((major) => join(repositoryRoot, `.reference/node-${major}/node_modules/.bin/node`)).find(existsSync) ??
  process.execPath

t.test(
  'the import and the plan of a start call no chown',
  { skip: missingCompiler() || missing('etcd') },
  async (t) => {
    const workbench = new Workbench(t)
    const sandbox = join(workbench.directory(), 'without-chown')
    execFileSync('cc', ['-o', sandbox, join(repositoryRoot, 'test/integration/snapshot/without-chown.c')])
    const quorate = [NODE, join(repositoryRoot, 'bin/quorate.js')]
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
