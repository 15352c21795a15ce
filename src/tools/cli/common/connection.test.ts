import { spawnSync } from 'node:child_process'
import t from 'tap'

const urlOf = (name: string): string => JSON.stringify(new URL(name, import.meta.url))

/** Reads the flags in a process of its own, with `input` as its standard input. */
const userOf = (user: string, input: string) => {
  const program = `import { connectionFromFlags } from ${urlOf('connection.ts')}
    const flags = { text: (name) => (name === 'user' ? process.argv[1] : ''), isOn: () => true, durationMs: () => 0 }
    console.log(JSON.stringify((await connectionFromFlags(flags)).user))`
  const args = ['--input-type=module', '-e', program, user]
  const { stdout, stderr } = spawnSync(process.execPath, args, { input, encoding: 'utf8' })
  return { user: JSON.parse(stdout) as unknown, stderr }
}

t.test('asks for a missing password, and takes one line without printing it', async (t) => {
  t.same(userOf('ann', 'a: b\r\nmore\n'), { user: { name: 'ann', password: 'a: b' }, stderr: 'Password: \n' })
})

t.test('the password is empty if the input is', async (t) => {
  t.same(userOf('ann', '').user, { name: 'ann', password: '' })
})
