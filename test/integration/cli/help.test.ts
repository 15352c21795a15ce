// Help and suggestions of the program, as a user gets them.
import t from 'tap'
import { SUBCOMMANDS } from '#src/tools/cli/index.ts'
import { matches } from '#support/match.ts'
import { linkNamed } from '../../support/own-etcdctl.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { missing } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'

const workbench = new Workbench(t)
const run = (line: string) => quorateCommand(workbench, line.split(' '))

t.test('help shows the help of the command that it names', async (t) => {
  for (const [line, command] of [
    ['help status', 'status'],
    ['help health', 'health'],
    ['help snapshot', 'snapshot'],
    ['help snapshot save', 'snapshot save'],
    ['backup help restore', 'backup restore'],
    ['help gateway start', 'gateway start'],
  ] as const) {
    const { code, stdout } = await run(line)
    t.equal(code, 0, line)
    t.match(stdout, new RegExp(`^Usage:\\n {2}\\w+ ${command} [[{<-]`, 'm'), line)
  }
  matches(t, await run('help'), { code: 0, stdout: /^Member:$/m })
})

t.test('only a terminal gets the commands by task, and how to start', { skip: missing('script') }, async (t) => {
  const screenOf = async (name: string, line: string): Promise<string> => {
    const command = `'${process.execPath}' '${linkNamed(workbench, name)}' ${line}`
    const child = workbench.spawn('script', ['-qec', command, '/dev/null'])
    await child.exited
    return child.stdout
  }
  const [flags, commands = ''] = (await screenOf('quorate', '--help')).split('Read and write keys:')
  t.match(flags, /--data-dir/)
  t.same(commands.match(/(?<=^ {2})[a-z-]+(?= {3,}[A-Z])/gm)?.sort(), Object.keys(SUBCOMMANDS).sort())
  t.match(await screenOf('quorate', '--help | cat'), /^Usage:.*Available Commands:\s+alarm /s)
  t.match(await screenOf('etcd', '--help'), /^Usage:\s+etcd \[flags\]/)
  t.match(await screenOf('quorate', 'start'), /To start a server, run "quorate" without a command/)
})

t.test('the table of a group has one line for each command', async (t) => {
  t.match(
    (await run('snapshot --help')).stdout,
    /Commands:\n {2}save {6}\S.*\n {2}status {4}\S.*\n {2}restore {3}\S.*\n\n/,
  )
})

t.test("a typo gets a suggestion after etcd's error", async (t) => {
  for (const [line, code, start] of [
    ['stauts', 1, 'Error: unknown command "stauts" for "quorate". Did you mean "quorate status"?\n'],
    ['help snapshto', 1, 'Error: unknown command "snapshto" for "quorate". Did you mean "quorate snapshot"?\n'],
    ['--nmae=a', 2, 'flag provided but not defined: -nmae\nDid you mean --name? '],
    ['--audit-output=a', 2, 'flag provided but not defined: -audit-output\nDid you mean --quorate-audit-output? '],
    ['--nothing-like-it', 2, 'flag provided but not defined: -nothing-like-it\nUsage:\n'],
    ['status --endpoint=a', 1, 'Error: unknown flag: --endpoint\nDid you mean --endpoints? '],
    ['verify -data-dir=a', 1, "Error: unknown shorthand flag: 'd' in -data-dir=a\nDid you mean --data-dir? "],
    ['verify --plan --datadir=a', 1, 'Error: flag provided but not defined: -datadir\nDid you mean --data-dir? '],
    ['health --cacrt=a', 2, 'Error: unknown flag: --cacrt\nDid you mean --cacert? '],
    ['gateway start --listen-adr=a', 1, 'Error: unknown flag: --listen-adr\nDid you mean --listen-addr? '],
  ] as const) {
    const result = await run(line)
    t.same([result.code, result.stdout, result.stderr.slice(0, start.length)], [code, '', start], line)
  }
})
