// The thread of `ProgramThread`. It gives each command its own streams, variables and exit.
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { Writable } from 'node:stream'
import tty from 'node:tty'
import { parentPort, workerData } from 'node:worker_threads'
import type { Invocation } from './own-etcdctl.ts'

process.argv[1] = workerData as string
process.setMaxListeners(0)

// Commands read descriptor 0 themselves. Here it looks like a file with the bytes of `input`.
let input = Buffer.alloc(0)
const { fstatSync, readSync } = fs
Object.assign(tty, { isatty: () => false })
Object.assign(fs, {
  fstatSync: (...args: Parameters<typeof fstatSync>) =>
    args[0] === 0 ? { isFile: (): boolean => true } : fstatSync(...args),
  readSync: (...args: Parameters<typeof readSync>) => {
    if (args[0] !== 0) return readSync(...args)
    const count = input.copy(args[1] as Buffer)
    input = input.subarray(count)
    return count
  },
})
syncBuiltinESMExports()

const { runCommand } = await import('#src/tools/cli/index.ts')

const replace = (name: string, value: unknown): unknown =>
  Object.defineProperty(process, name, { value, configurable: true })

async function run({ args, stdin = '', env = {} }: Invocation): Promise<void> {
  const output = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const) {
    const write = (chunk: Buffer, _: string, done: () => void): void => {
      output[name] += chunk.toString('latin1')
      done()
    }
    replace(name, new Writable({ write }))
  }
  input = Buffer.from(stdin, 'latin1')
  let exitCode: number | undefined
  replace('exit', (code: number) => (exitCode = code))
  Object.assign(process.env, env)
  const code = (await runCommand(args)) ?? exitCode
  for (const name of Object.keys(env)) Reflect.deleteProperty(process.env, name)
  parentPort!.postMessage({ ...output, code })
}

parentPort!.on('message', (invocation: Invocation) => void run(invocation))
