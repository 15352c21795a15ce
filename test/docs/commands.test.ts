// Checks that docs/reference/commands.md has the same commands and flags as the program's own help.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { SUBCOMMANDS } from '#src/tools/cli/index.js'
import { ProgramThread } from '../support/own-etcdctl.js'
import { repositoryRoot } from '../support/repository.js'
import { Workbench } from '../support/workbench.js'

/** Default and description by flag, such as `-w, --write-out`. */
type Flags = Record<string, readonly [initial: string, help: string]>

const workbench = new Workbench(t)
const program = workbench.own(new ProgramThread('quorate'))
const page = readFileSync(join(repositoryRoot, 'docs/reference/commands.md'), 'utf8')
const sections = new Map(page.split(/^## /m).map((text) => [text.slice(0, text.indexOf('\n')), text]))

/** Returns the help of each command below `command` that has no subcommands. */
async function helpsOf(command: string): Promise<[command: string, help: string][]> {
  const { stdout } = await program.run({ args: ['help', ...command.split(' ')] })
  const table = /^Available Commands:\n(.*?)\n\n/ms.exec(stdout)?.[1]
  if (table === undefined) return [[command, stdout]]
  const helps = []
  for (const line of table.split('\n')) helps.push(...(await helpsOf(`${command} ${line.trim().split(' ')[0]}`)))
  return helps
}

function flagsInHelp(help: string): Flags {
  const rows = help.matchAll(/^ +((?:-\w, )?--[\w-]+)(?: \w+)? {3,}(.*?)(?: \(default ["[]?(.*?)["\]]?\))?$/gm)
  const flags = [...rows].map(([, flag = '', text = '', initial = '']) => [flag, [initial, text]] as const)
  return Object.fromEntries(flags.filter(([flag]) => flag !== '-h, --help'))
}

function flagsInSection(section = ''): Flags {
  const rows = section.replace(/[`\\]/g, '').matchAll(/^\| (--?\w[^|]*?) +\| *([^|]*?) +\| (.*?) +\|$/gm)
  const own = Object.fromEntries(
    [...rows].map(([, flag = '', initial = '', text = '']) => [flag, [initial, text] as const]),
  )
  return section.includes('(#connection-flags)') ? { ...flagsInSection(sections.get('Connection flags')), ...own } : own
}

t.test('the page has every command with its flags, their defaults and descriptions, and no others', async (t) => {
  const helps = []
  for (const command of Object.keys(SUBCOMMANDS)) helps.push(...(await helpsOf(command)))
  // etcdctl's commands have one row each.
  const rows = [...sections.get("etcdctl's commands")!.matchAll(/^\| `([a-z -]+)` +\|.*\| (.*?) *\| (.*?) +\|$/gm)]
  for (const [, command = '', flags = '', summary] of rows) {
    const [[, help] = ['', '']] = helps.splice(
      helps.findIndex(([name]) => name === command),
      1,
    )
    const listed = [...flags.matchAll(/`(.*?)`/g)].map(([, flag]) => flag)
    t.strictSame([summary, listed], [help.split('\n')[0], Object.keys(flagsInHelp(help))], command)
  }
  t.same(
    [...sections.keys()].filter((title) => title.startsWith('`')).sort(),
    helps.map(([command]) => `\`quorate ${command}\``).sort(),
  )
  for (const [command, help] of helps) {
    const flags = flagsInHelp(help)
    t.equal(
      Object.keys(flags).length + 1,
      help.match(/^ {2}(?:-\w,| {3}) --/gm)?.length,
      `${command}: all flags were read`,
    )
    t.strictSame(flagsInSection(sections.get(`\`quorate ${command}\``)), flags, command)
  }
})
