// A member without privileges meets directories of another user, as on a volume of etcd's image.
import { execFileSync, spawnSync } from 'node:child_process'
import { chmodSync, chownSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { PROGRAM } from '../../support/program.ts'
import { Workbench } from '../../support/workbench.ts'

const OTHER = 4242
/** Root without its capabilities is an ordinary user, who can still read this checkout. */
const DROP = ['--bounding-set=-all', '--inh-caps=-all']
const skip =
  (process.getuid?.() !== 0 || spawnSync('setpriv', [...DROP, 'true']).status !== 0) && 'needs setpriv, as root'

for (const [mode, below, before] of [
  [0o755, '', ''],
  [0o700, '', ''],
  [0o755, '/data', 'create V/data, and '],
  [0o700, '/data', 'run chmod o+x on V, create V/data, and '],
] as const) {
  t.test(`the last line has a remedy that works: V${below}, with mode ${mode.toString(8)}`, { skip }, async (t) => {
    const workbench = new Workbench(t)
    const volume = join(workbench.directory(), 'volume')
    const dataDir = volume + below
    mkdirSync(volume)
    chmodSync(volume, mode)
    chownSync(volume, OTHER, OTHER)
    const start = () => workbench.start('quorate', { dataDir, command: ['setpriv', ...DROP, ...PROGRAM] })
    const log = await start().then(() => '{}', String)
    const { remedy } = JSON.parse(log.trim().split('\n').at(-1)!) as { remedy?: string }
    t.equal(
      remedy?.replaceAll(volume, 'V'),
      `this process runs as user 0, but V belongs to user ${OTHER}; as root, ${before}run chown -R 0:0 on V${below}; ` +
        `or run as the owner, in Compose with user: '${OTHER}'`,
    )
    if (before.includes('chmod')) execFileSync('chmod', ['o+x', volume])
    if (before.includes('create')) mkdirSync(dataDir)
    execFileSync('chown', ['-R', '0:0', dataDir])
    await t.resolves(start())
  })
}
