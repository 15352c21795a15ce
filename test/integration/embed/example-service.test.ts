// The service in examples/ passes its own tests, in a directory where the package is installed.
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { startEtcd } from '#src/index.js'
import { cleanEnvironment } from '../../support/child.js'
import { repositoryRoot } from '../../support/repository.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'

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

  const etcd = await startEtcd()
  t.teardown(() => etcd.close())
  const service = workbench.spawn(process.execPath, ['main.js'], {
    cwd: directory,
    env: { ...env, ETCD: etcd.endpoint, NAME: 'a' },
  })
  await waitFor('the address', () => /answers at (.*)\n/.test(service.stdout) || !service.running)
  const [, url = ''] = /answers at (.*)\n/.exec(service.stdout) ?? []
  t.same(await (await fetch(`${url}/greeting`)).json(), { text: 'hello', visits: 1 })
  t.same(await service.terminate(), { code: 0, signal: null }, service.stderr)
  t.equal((await etcd.client.leases()).length, 0, 'it leaves at once')
})
