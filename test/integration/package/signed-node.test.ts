// The check of the executables' Node.js, against a mock of its makers' server and keys that this test generates.
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { missing, repositoryRoot } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'

interface Node {
  readonly version: string
  readonly program: string
  readonly licence: string
}
const { checkNode } = (await import(
  pathToFileURL(join(repositoryRoot, 'scripts/executable/signed-node.mjs')).href
)) as { checkNode: (node: Node, arch: string, sources: object, directory: string) => Promise<void> }

const NAME = 'node-v1.2.3-linux-x64'
const [ARCHIVE, SUMS, SIGNATURE] = [`${NAME}.tar.gz`, 'SHASUMS256.txt', 'SHASUMS256.txt.sig']
const skip = missing('gpg', 'gpg-agent', 'gpgv', 'tar')

t.test('accepts only the files that a release key vouches for', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const home = workbench.directory()
  const gpg = (args: string[], input = ''): Buffer =>
    execFileSync('gpg', ['--homedir', home, '--batch', '--passphrase=', ...args], { input, stdio: 'pipe' })
  workbench.own({ close: () => execFileSync('gpgconf', ['--homedir', home, '--kill', 'gpg-agent']) })
  for (const user of ['maker', 'stranger']) gpg(['--quick-generate-key', user, 'ed25519', 'sign'])
  const signed = (sums: string, user = 'maker') => ({
    [SUMS]: sums,
    [SIGNATURE]: gpg(['--local-user', user, '--detach-sign'], sums),
  })

  const release = (programText: string, licenceText = 'licence') => {
    const cwd = workbench.directory()
    const node = { version: '1.2.3', program: join(cwd, NAME, 'bin/node'), licence: join(cwd, NAME, 'LICENSE') }
    mkdirSync(join(cwd, NAME, 'bin'), { recursive: true })
    writeFileSync(node.program, programText)
    writeFileSync(node.licence, licenceText)
    const archive = execFileSync('tar', ['-cz', NAME], { cwd })
    return { node, archive, sums: `${createHash('sha256').update(archive).digest('hex')}  ${ARCHIVE}\n` }
  }
  const [real, forged] = [release('real'), release('forged')]

  type Files = Record<string, string | Buffer | undefined>
  const published: Files = { keyring: gpg(['--export', 'maker']), [ARCHIVE]: real.archive, ...signed(real.sums) }
  let files = published
  const server = createServer(({ url = '' }, response) => {
    const body = files[url.replace(/^\/(dist\/v1\.2\.3\/)?/, '')]
    response.writeHead(body === undefined ? 404 : 200, { connection: 'close' }).end(body)
  })
  await once(workbench.own(server).listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const check = ({ node }: { node: Node }, changes: Files = {}): Promise<void> => {
    files = { ...published, ...changes }
    return checkNode(node, 'x64', { releases: `${url}/dist`, keyring: `${url}/keyring` }, workbench.directory())
  }

  await t.resolves(check(real))
  await t.rejects(check(forged), /bin\/node differs/)
  await t.rejects(check(release('real', 'other terms')), /LICENSE differs/)
  const replaced = { [ARCHIVE]: forged.archive }
  await t.rejects(check(forged, replaced), /lacks the line/, 'a wrong hash')
  await t.rejects(check(forged, { ...replaced, [SUMS]: forged.sums }), /no valid signature/, 'changed sums')
  await t.rejects(check(forged, { ...replaced, ...signed(forged.sums, 'stranger') }), /no valid signature/, 'other key')
  await t.rejects(check(real, signed(real.sums.replace('1.2.3', '1.2.2'))), /lacks the line/, 'another version')
  await t.rejects(check(real, { [SIGNATURE]: '' }), /no valid signature/, 'an empty signature')
  await t.rejects(check(real, { [SIGNATURE]: undefined }), /cannot download .*\.sig: status 404/)
})
