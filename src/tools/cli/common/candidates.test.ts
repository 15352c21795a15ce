import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { completionMarkerFor } from './candidates.ts'
import { boolFlag, textFlag } from './flags.ts'
import { FORMAT_FLAG } from './format.ts'
import { type Subcommand, runGroup } from './run.ts'

let runs = 0
const command = (summary: string, usage: string): Subcommand => ({
  summary,
  usage,
  flags: [boolFlag('wait', 'waits'), textFlag('file', '', 'a file')],
  globalFlags: [FORMAT_FLAG],
  run: async () => void runs++,
})
const commands = { add: command('Adds', '<name>'), alter: command('Alters', '{up | down} [flags]') }

async function ask(words: readonly string[], name = '__completeNoDesc'): Promise<string> {
  let text = ''
  const write = (part: string): void => void (text += part)
  await runGroup('quorate thing', commands, [completionMarkerFor(name)!, ...words], { out: write, err: write })
  return text
}

t.test('offers commands, flags and their values, and otherwise files', async (t) => {
  for (const [line, expected] of [
    ['', 'add alter :4'],
    ['al', 'alter :4'],
    ['x', ':4'],
    ['help al', 'alter :4'],
    ['-w json ad', 'add :4'],
    ['-w j', 'json :4'],
    ['--w', '--wait --write-out :4'],
    ['add --w', '--wait --write-out :4'],
    ['add --write-out=', 'fields json simple table :4'],
    ['add --file ', ':0'],
    ['add --file --w', ':0'],
    ['add --wait --f', '--file :4'],
    ['add -- --f', ':0'],
    ['add ', ':0'],
    ['alter ', 'down up :4'],
    ['alter up ', ':0'],
  ] as const)
    t.equal((await ask(line.split(' '))).trim().replaceAll('\n', ' '), expected, line)
  t.equal(await ask(['ad'], '__complete'), 'add\tAdds\n:4\n')
})

t.test('any words get an answer, and run nothing', async (t) => {
  const random = seededRandom()
  const parts = ['', '-', '--', '=', 'add', 'alter', 'help', '--help', '-w', '--file', '--wait', '__proto__', '\n', 'ä']
  const wordOf = (): string => random.pick(parts) + (random.chance(20) ? random.pick(parts) : '')
  for (let i = 0; i < 2000; i++) {
    const words = Array.from({ length: random.below(6) }, wordOf)
    const text = await ask(words)
    if (!/^(?:[\w-]+\n)*:[04]\n$/.test(text)) t.fail(JSON.stringify({ words, text }))
  }
  t.equal(runs, 0)
})
