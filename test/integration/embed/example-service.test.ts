// The service in examples/ passes its own tests, and runs with its member, in a directory where the package is installed.
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { cleanEnvironment } from '../../support/child.ts'
import { freePortPair, isListening } from '../../support/ports.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const TIMEOUT_MS = 60_000

t.test('the example service', async (t) => {
  const workbench = new Workbench(t)
  const directory = workbench.directory()
  cpSync(join(repositoryRoot, 'examples/service'), directory, { recursive: true })
  mkdirSync(join(directory, 'node_modules'))
  symlinkSync(repositoryRoot, join(directory, 'node_modules/quorate'))
  const env = cleanEnvironment()

  const { stdout } = await promisify(execFile)(process.execPath, ['--test'], {
    cwd: directory,
    env,
    timeout: TIMEOUT_MS,
  })
  t.match(stdout, /pass 6\n[^]*fail 0\n/)

  const bare = workbench.spawn(process.execPath, ['main.js'], { cwd: directory, env: { ...env, NODE_ENV: '' } })
  t.same(await bare.exited, { code: 1, signal: null }, 'without its variables, it does not lead alone')
  t.match(bare.stderr, /peers: undefined/)

  const port = await freePortPair()
  const start = (more: Record<string, string> = {}) =>
    workbench.spawn(process.execPath, ['main.js'], {
      cwd: directory,
      env: { ...env, NODE_ENV: 'development', ADDRESS: `127.0.0.1:${port}`, HOST: '', PORT: '0', ...more },
    })
  for (const visits of [1, 2]) {
    const service = start()
    const url = await waitFor('the address', () => /answers at (.*)\n/.exec(service.stdout)?.[1], {
      detail: () => service.stderr,
    })
    const get = async (path: string): Promise<unknown> => (await fetch(url + path)).json()
    t.same(await get('/greeting'), { text: 'hello', visits }, 'the counter outlasts a restart')
    t.same(await get('/healthz'), { name: `127.0.0.1:${port}` })
    await waitFor('a leader', async () => JSON.stringify(await get('/leader')).includes(`:${port}`))
    t.same(await service.terminate(), { code: 0, signal: null }, service.stderr)
    t.notOk(await isListening(port), 'the member has stopped')
  }

  const peers = [port, await freePortPair(), await freePortPair()].map((each) => `127.0.0.1:${each}`)
  const waiting = start({ DATA_DIR: workbench.directory(), PEERS: peers.join(), CLUSTER_SECRET: 'x'.repeat(32) })
  await waitFor('the member', () => isListening(port), { detail: () => waiting.stderr })
  t.same(await waiting.terminate(), { code: 0, signal: null }, 'SIGTERM ends the wait for the others')
})
