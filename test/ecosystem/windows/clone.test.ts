// The README's two commands under Wine, in a clone of the last commit with the settings of Git for Windows.
//
// Runs: release, alone
// Needs: wine for node, git
import { execFileSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { LogCheck } from '../../support/log-check.ts'
import type { RangeResponse } from '../../support/messages.ts'
import { freePort } from '../../support/ports.ts'
import { PACKAGE } from '../../support/program.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { LONG_REQUEST_TIMEOUT, READY_LINE } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Wine } from './wine.ts'

const workbench = new Workbench(t)
const wine = Wine.open(workbench)
const clone = wine.cwd
execFileSync('git', ['clone', '--quiet', '--config=core.autocrlf=true', repositoryRoot, clone])
execFileSync('npm', ['ci', '--os=win32', '--cpu=x64', '--ignore-scripts', '--prefer-offline', '--loglevel=error'], {
  cwd: clone,
})

/** Without the hashes in their names, which depend on the stamp of the build. */
const bundleOf = (root: string): string[] =>
  readdirSync(join(root, 'bundle'), { recursive: true, encoding: 'utf8' })
    .map((name) => name.replace(/-[A-Z\d]{8}\./, '.'))
    .sort()

t.test('the build has the same files as on Linux', async (t) => {
  t.same(await wine.run(['scripts/prepare.mjs']), { code: 0, output: '' })
  t.same(bundleOf(clone), bundleOf(repositoryRoot))
})

t.test('a member serves, with its status page, and keeps its writes over a kill', async (t) => {
  const endpoint = `127.0.0.1:${await freePort()}`
  const flags = [
    ...['--data-dir=C:\\my data', '--enable-ui', `--listen-peer-urls=http://127.0.0.1:${await freePort()}`],
    ...[
      `--listen-client-urls=http://${endpoint}`,
      `--advertise-client-urls=http://${endpoint}`,
      ...LONG_REQUEST_TIMEOUT,
    ],
  ]
  const key = Buffer.from('k')
  for (const version of ['1', '2']) {
    const { child, output } = wine.start(['scripts/start.mjs', ...flags])
    await waitFor('the member', () => output().includes(READY_LINE), { detail: output })
    const client = workbench.own(new GrpcClient(endpoint))
    t.equal((await fetch(`http://${endpoint}/ui/manual/index`)).status, 200)
    await client.call('KV/Put', { key })
    t.equal((await client.call<RangeResponse>('KV/Range', { key })).kvs[0]?.version, version)
    await child.kill()
    new LogCheck([...PACKAGE, ...flags]).listener()(output())
  }
})

t.test('a missing Visual C++ runtime is named', async (t) => {
  const result = await wine.run(['bin/quorate.js', '--version'], { WINEDLLOVERRIDES: 'vcruntime140=' })
  matches(t, result, { code: 1, output: /^quorate cannot run here: .*Visual C\+\+ Redistributable.*\n$/ })
})

t.test('the quick tests pass', async (t) => {
  const { code, output } = await wine.run(['scripts/test.mjs', '--quick'])
  // The report of a failure is cut, so the lines of hundreds of passing files would push the failing ones out.
  t.equal(code, 0, 'exit code', { output: output.replace(/^\[.*?\] ok .*\r?\n/gm, '') })
  for (const line of output.match(/^(skipped )?\d.*/gm) ?? []) t.comment(`note: ${line}`)
})
