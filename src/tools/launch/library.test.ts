import { readFileSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { until } from '#support/base.ts'
import { temporaryDirectory } from '#support/host.ts'
import { loadScript } from './cached-script.ts'
import { loadLibrary } from './library.ts'
import { lacks } from '#support/host/platform.ts'

const SOURCE = `const { join } = require('node:path')
exports.startIt = async (a, b) => [a + b, join(__dirname, 'x')]
exports.other = () => new Error('here')`

t.test(
  'keeps compiled code after a start, uses it in the next process, and replaces it when it is damaged',
  { skip: lacks.userIds },
  async (t) => {
    const directory = temporaryDirectory(t)
    writeFileSync(join(directory, 'library.cjs'), SOURCE)
    symlinkSync(fileURLToPath(new URL('../../../node_modules', import.meta.url)), join(directory, 'node_modules'))
    const env = { XDG_CACHE_HOME: directory }
    const cache = join(directory, 'quorate')
    const plainly = (): Record<string, unknown> =>
      createRequire(import.meta.url)(join(directory, 'library.cjs')) as Record<string, unknown>
    const start = async (variables: Record<string, string> = env): Promise<void> => {
      const { startIt, other } = loadLibrary(directory, plainly, variables) as {
        startIt: (a: number, b: number) => Promise<unknown>
        other: () => Error
      }
      t.same(await startIt(1, 2), [3, join(directory, 'x')])
      t.match(other().stack, /library\.cjs:3:/, 'lines are those of the file')
    }
    const filesAfter = async (count: number): Promise<string[]> => {
      await until(() => readdirSync(cache).filter((name) => !/\.\d+$/.test(name)).length >= count)
      return readdirSync(cache)
    }

    await start({ ...env, NODE_DISABLE_COMPILE_CACHE: '1' })
    t.notOk(readdirSync(directory).includes('quorate'))
    await start()
    const [name] = await filesAfter(1)
    const path = join(cache, name!)
    const kept = readFileSync(path)
    await start()
    t.equal(loadScript(join(directory, 'library.cjs'), env).keep, undefined, 'nothing is written again')

    const damaged = Buffer.from(kept)
    damaged.fill(0, damaged.length >> 1)
    writeFileSync(path, damaged)
    await start()
    await until(() => !readFileSync(path).equals(damaged))
  },
)
