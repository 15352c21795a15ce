// The thread of `ProgramThread`. It gives each command its own streams, variables and exit.
import { Readable, Writable } from 'node:stream'
import { parentPort, workerData } from 'node:worker_threads'
import type { Invocation } from './own-etcdctl.js'

process.argv[1] = workerData as string
process.setMaxListeners(0)
const { runCommand } = await import('#src/tools/cli/index.js')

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
  replace('stdin', Readable.from([Buffer.from(stdin, 'latin1')]))
  let exitCode: number | undefined
  replace('exit', (code: number) => (exitCode = code))
  Object.assign(process.env, env)
  const code = (await runCommand(args)) ?? exitCode
  for (const name of Object.keys(env)) Reflect.deleteProperty(process.env, name)
  parentPort!.postMessage({ ...output, code })
}

parentPort!.on('message', (invocation: Invocation) => void run(invocation))
