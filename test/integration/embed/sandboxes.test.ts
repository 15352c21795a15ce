// Each part that the library loads late works in the sandboxes of test runners, which refuse `import()`.
import { existsSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'

const RUNNERS = join(repositoryRoot, '.reference/test-runners/node_modules')
const skip = !existsSync(join(RUNNERS, 'jest')) && 'jest is missing (scripts/install/test-runners.sh gets it)'

const TESTS = `
const withEtcd = (name, options, body) =>
  test(name, async () => {
    const etcd = await startEtcd(options)
    await body(etcd).finally(() => etcd.close())
  }, 600_000)

withEtcd('users and signed tokens', { bcryptCost: 4, authToken: 'jwt,sign-method=HS256,priv-key=secret' }, async (etcd) => {
  await etcd.client.auth.addUser('root', 'password')
  await etcd.client.auth.grantRole('root', 'root')
  await etcd.client.auth.enable()
  const post = async (path, body, headers) =>
    (await fetch(etcd.endpoint + '/v3/' + path, { method: 'POST', body: JSON.stringify(body), headers })).json()
  const { token } = await post('auth/authenticate', { name: 'root', password: 'password' })
  expect(token.split('.').length).toBe(3)
  expect(await post('kv/put', { key: 'YQ==' }, { authorization: token })).toHaveProperty('header.revision', '2')
})

withEtcd('autoTls', { autoTls: true, listenClientUrls: 'https://127.0.0.1:0' }, async (etcd) => {
  await etcd.client.put('a', '1')
  expect(etcd.endpoint).toMatch(/^https:/)
})

withEtcd('WebSocket', {}, (etcd) =>
  new Promise((resolve, reject) => {
    const headers = { connection: 'upgrade', upgrade: 'websocket', 'sec-websocket-version': 13, 'sec-websocket-key': 'A'.repeat(22) + '==' }
    get(etcd.endpoint + '/v3/watch', { headers }, reject).on('error', reject).on('upgrade', (_, socket) => resolve(socket.destroy()))
  }))
`

/** Vitest leaves installed packages to its sandbox, but would transform a linked one. */
const VITEST = `export default { test: { pool: 'vmThreads', globals: true, server: { deps: { external: [/bundle/] } } } }`

for (const [name, imports, program, ...args] of [
  [
    "Jest's defaults",
    "const { startEtcd } = require('quorate'), { get } = require('node:http')",
    'jest/bin/jest.js',
    '--transform={}',
  ],
  [
    "Vitest's vmThreads",
    "import { startEtcd } from 'quorate'; import { get } from 'node:http'",
    'vitest/vitest.mjs',
    'run',
  ],
] as const) {
  t.test(name, { skip }, async (t) => {
    const workbench = new Workbench(t)
    const cwd = workbench.directory()
    const files = {
      'package.json': '{}',
      'vitest.config.mjs': VITEST,
      secret: 's'.repeat(32),
      'a.test.js': imports + TESTS,
    }
    for (const [file, text] of Object.entries(files)) writeFileSync(join(cwd, file), text)
    mkdirSync(join(cwd, 'node_modules'))
    symlinkSync(repositoryRoot, join(cwd, 'node_modules/quorate'))
    const child = workbench.spawn(process.execPath, [join(RUNNERS, program), ...args], { cwd })
    const { code } = await child.exited
    matches(t, { code, output: child.stdout + child.stderr }, { code: 0, output: /(?<!\d)3 passed/ })
  })
}
