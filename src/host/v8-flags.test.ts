import { spawnSync } from 'node:child_process'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.ts'
import { CHECKED_V8, V8_FLAGS, unknownFlags } from './v8-flags.ts'

const skip = !process.versions.v8.startsWith(CHECKED_V8) && 'needs the V8 that the flags were chosen for'

t.test('the checked V8 knows every flag', { skip }, async (t) => {
  t.same(unknownFlags({ ...V8_FLAGS, gone: false, 'gone-size': 3, expose: true }), ['gone', 'gone-size', 'expose'])
})

/** Sets a flag that V8 lacks and one that it has, in a process that reports this version of V8. */
function setFlagsOn(version: string): [hasGc: string, stderr: string] {
  const script = `
    import { runInNewContext } from 'node:vm'
    import { V8_FLAGS, setV8Flag } from ${JSON.stringify(new URL('./v8-flags.ts', import.meta.url).href)}
    Object.defineProperty(process.versions, 'v8', { value: '${version}' })
    V8_FLAGS.gone = false
    setV8Flag('gone', false)
    setV8Flag('expose-gc', true)
    process.stdout.write(runInNewContext('typeof gc'))`
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' })
  return [stdout, stderr]
}

t.test('another V8 gets only the flags that it knows', async (t) => {
  t.same(setFlagsOn('99.1.2'), ['function', ''])
})

t.test('the checked V8 gets all flags, without the cost of asking', async (t) => {
  matches(t, setFlagsOn(`${CHECKED_V8}1`), ['function', /--no-gone/])
})

t.test('no other file sets a flag', async (t) => {
  const cwd = join(import.meta.dirname, '..')
  const sources = globSync('**/*.ts', { cwd, exclude: ['**/*.test.ts'] })
  const setting = sources.filter((path) => readFileSync(join(cwd, path), 'latin1').includes('setFlagsFromString'))
  t.same(setting, [join('host', 'v8-flags.ts')])
})
