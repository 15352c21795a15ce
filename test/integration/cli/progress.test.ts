// `verify` and `backup verify` show their progress on a terminal, and nowhere else.
import { readdirSync } from 'node:fs'
import t from 'tap'
import { quorateCommand } from '../../support/quorate-command.ts'
import { serverCommand } from '../../support/server.ts'
import { onTerminal } from '../../support/terminal.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { PACKAGE } from '../../support/program.ts'

const ON_TERMINAL = { NODE_OPTIONS: onTerminal('stderr') }

t.test('shows progress on a terminal, and clears its line', async (t) => {
  const workbench = new Workbench(t)
  const member = (await workbench.startCluster({ size: 1 })).members[0]!
  const archive = workbench.directory()
  const [path, first] = serverCommand('quorate')
  const archiver = workbench.spawn(path, [
    ...first,
    'backup',
    'run',
    `--to=${archive}`,
    `--endpoints=${member.endpoint}`,
  ])
  await waitFor('a full snapshot', () => readdirSync(archive).some((name) => name.endsWith('.db')))
  await archiver.kill()
  await member.kill()
  for (const args of [
    ['verify', `--data-dir=${member.dataDir}`],
    ['backup', 'verify', `--from=${archive}`],
  ]) {
    const shown = await quorateCommand(workbench, args, ON_TERMINAL, PACKAGE)
    t.match(shown.stderr.replaceAll('\r\x1b[K', '|'), /^(?:\|+verifying \S+ \d+ %)+\|$/, args.join(' '))
    t.same(await quorateCommand(workbench, args), { code: 0, stdout: shown.stdout, stderr: '' })
  }
})
