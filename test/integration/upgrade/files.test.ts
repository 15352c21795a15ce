// Files that a release read otherwise than they are read today keep their effect after an upgrade.
//
// Runs: nightly, long
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { freePort } from '../../support/ports.js'
import { READY_LINE } from '../../support/server.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'
import { buildRelease, cannotBuild } from './build-release.js'
import { PROGRAM } from '../../support/program.js'

/** The last release with these readings. */
const COMMIT = 'e527203'
const skip = cannotBuild(COMMIT)
const released = skip === false ? buildRelease(COMMIT, new Workbench(t).directory()) : ''

for (const [name, content] of [
  ['a byte order mark and a blank line', Buffer.from('\ufeffsecret\r\n\r\n')],
  ['UTF-16', Buffer.from('\ufeffsecret\r\n', 'utf16le')],
] as const) {
  t.test(`a merge key, and a password with ${name}`, { skip }, async (t) => {
    const workbench = new Workbench(t)
    const cwd = workbench.directory()
    const [url, peerUrl] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`]
    const lines = [
      ...['common: &common { data-dir: merged }', 'data-dir: own', '<<: *common'],
      ...[`listen-client-urls: ${url}`, `advertise-client-urls: ${url}`, `listen-peer-urls: ${peerUrl}`],
      ...['bcrypt-cost: 4', 'quorate-root-password-file: password'],
    ]
    writeFileSync(join(cwd, 'etcd.yml'), lines.join('\n'))
    writeFileSync(join(cwd, 'password'), content)
    const start = async ([path, ...first] = PROGRAM) => {
      const child = workbench.spawn(path, [...first, '--config-file=etcd.yml'], { cwd })
      await waitFor('the start', () => child.stderr.includes(READY_LINE), { detail: () => child.stderr })
      return child
    }
    const logIn = async (): Promise<number> => {
      const body = JSON.stringify({ name: 'root', password: content.toString().replace(/\r?\n$/, '') })
      return (await fetch(`${url}/v3/auth/authenticate`, { method: 'POST', body })).status
    }
    const old = await start([process.execPath, released])
    t.equal(await logIn(), 200)
    await old.terminate()

    const today = await start()
    t.equal(await logIn(), 200)
    t.notOk(existsSync(join(cwd, 'merged')))
    t.match(today.stderr, /"warn".*"key":"data-dir","line":3,.*merge key/)
    await waitFor('the warning', () => today.stderr.includes('since an earlier release stored it so'))
    t.match(await (await fetch(`${url}/metrics`)).text(), /^quorate_root_password_mismatch 0$/m)
    await today.terminate()

    writeFileSync(join(cwd, 'password'), 'x'.repeat(128))
    await start()
    t.equal(await logIn(), 200, 'a password that is too long does not stop a cluster that has its users')
  })
}
