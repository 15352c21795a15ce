// Checks docs/reference/commands.md against the program's help. The page leaves etcd's own flags to that help.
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

/** Returns the rows of the command's section, and those of the shared table whose last column names it. */
function flagsOnPage(command: string): Flags {
  const shared = sections
    .get('Shared flags')!
    .split('\n')
    .filter((row) => row.split('|')[4]?.includes(`\`${command}\``) === true)
  const text = [...shared, sections.get(`\`quorate ${command}\``)].join('\n').replaceAll('`', '')
  const rows = text.matchAll(/^\| (--?\w[^|]*?) +\| *([^|]*?) +\| (.*?) +\|/gm)
  return Object.fromEntries([...rows].map(([, flag = '', initial = '', help = '']) => [flag, [initial, help] as const]))
}

const namesIn = (text: string, pattern: RegExp): string[] => [...text.matchAll(pattern)].map(([, name = '']) => name)

const helps = new Map<string, string>()
for (const name of Object.keys(SUBCOMMANDS)) for (const [command, help] of await helpsOf(name)) helps.set(command, help)
const described = namesIn(page, /^## `quorate (.*)`$/gm)
const etcdCommands = namesIn(sections.get("etcd's commands")!, /^\|.*\|(.*)\|$/gm).flatMap((cell) =>
  namesIn(cell, /`(.*?)`/g),
)

t.test('the page has every command and no other, and its index links to each section', async (t) => {
  t.strictSame([...new Set([...described, ...etcdCommands])].sort(), [...helps.keys()].sort())
  t.strictSame(namesIn(sections.get('# Commands')!, /\[`(.*?)`\]\(#quorate-/g).sort(), [...described].sort())
})

t.test("each row agrees with the help, and only etcd's flags with their usual defaults lack one", async (t) => {
  for (const [command, help] of helps) {
    const flags = Object.entries(flagsInHelp(help))
    t.equal(flags.length + 1, help.match(/^ {2}(?:-\w,| {3}) --/gm)?.length, `${command}: all flags were read`)
    const rows = flagsOnPage(command)
    const model = command === 'backup restore' ? 'snapshot restore' : 'options'
    const etcdFlags = flagsInHelp(etcdCommands.includes(command) ? help : helps.get(model)!)
    const expected = flags.filter(([flag, [initial]]) => flag in rows || etcdFlags[flag]?.[0] !== initial)
    t.strictSame(rows, Object.fromEntries(expected), command)
  }
})
