// Runs the client with Bun and with Deno, against a server in this process.
import { execFile } from 'node:child_process'
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { startEtcd } from '#src/index.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { cleanEnvironment } from '../../support/child.ts'
import { missing, mustFindTool, repositoryRoot } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'
import { scene, secret } from '../service/scene.ts'

const run = promisify(execFile)

const PROGRAM = `import process from 'node:process'
import { EtcdError, connect } from 'quorate-client'

const [endpoints, caFile] = process.argv.slice(2)
const client = await connect({ endpoints, tls: caFile === undefined ? undefined : { caFile }, timeoutMs: 30_000 })
const watch = client.watch('a')
await watch.ready
const lease = await client.lease(60)
await client.put('a', 'one', { lease })
await lease.renew()
await lease.renew()
const event = await watch.next()
const map = await client.follow('a')
const lock = await client.lock('job')
const second = await client.tryLock('job')
await lock.release()
await client.put('large', 'x'.repeat(1_000_000))
const error = await client.put('a', '', { lease: 5n }).catch((error) => error)
const large = await client.get('large')
console.log([event.value.value, map.size, second === undefined, large.value.length, error instanceof EtcdError, error.code].join())
await client.close({ revokeLeases: true })
`

const RUNTIMES = {
  bun: ['--no-install'],
  deno: ['run', '--allow-all', '--cached-only', '--no-lock', '--node-modules-dir=manual'],
}

for (const [name, args] of Object.entries(RUNTIMES)) {
  for (const hasTls of [false, true]) {
    const skip = missing(name) || (hasTls && missingOpenssl)
    t.test(`${name} runs the client ${hasTls ? 'with' : 'without'} TLS`, { skip }, async (t) => {
      const workbench = new Workbench(t)
      const lab = hasTls ? workbench.own(new CertificateLab()) : undefined
      lab?.createCa('ca')
      lab?.certificate('ca', 'server')
      const tls = lab && { certFile: lab.path('server.crt'), keyFile: lab.path('server.key') }
      const etcd = workbench.own(await startEtcd(tls && { ...tls, listenClientUrls: 'https://127.0.0.1:0' }))
      const cwd = workbench.directory()
      cpSync(join(repositoryRoot, 'bundle/client'), join(cwd, 'node_modules/quorate-client'), { recursive: true })
      writeFileSync(join(cwd, 'package.json'), '{ "dependencies": { "quorate-client": "*" } }')
      writeFileSync(join(cwd, 'main.mjs'), PROGRAM)
      // Caches stay in the test's directory, and neither runtime contacts its makers.
      const env = { ...cleanEnvironment(), HOME: cwd, DENO_DIR: cwd, DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' }
      const all = [...args, 'main.mjs', etcd.endpoint, ...(lab === undefined ? [] : [lab.path('ca.crt')])]
      const { stdout } = await run(mustFindTool(name), all, { cwd, env, timeout: 60_000 })
      t.equal(stdout, 'one,1,true,1000000,true,NOT_FOUND\n')
    })
  }
}

t.test('deno is told that it cannot run a member, and can use one', { skip: missing('deno') }, async (t) => {
  const { workbench, start, peers } = await scene(t)
  await (await start()).client.put('a', 'shared')
  const cwd = workbench.directory()
  const program = `import { startMember } from '${pathToFileURL(join(repositoryRoot, 'bundle/index.js')).href}'
await startMember({ dataDir: 'data' }).catch((error) => console.log(error.message))
const member = await startMember(${JSON.stringify({ peers, secret })})
console.log((await member.client.get('a')).value)
await member.close()`
  writeFileSync(join(cwd, 'main.mjs'), program)
  const env = { ...cleanEnvironment(), HOME: cwd, DENO_DIR: cwd, DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' }
  const { stdout } = await run(mustFindTool('deno'), [...RUNTIMES.deno, 'main.mjs'], { cwd, env, timeout: 60_000 })
  t.match(stdout, /^a member needs Node\.js; .*\nshared\n$/)
})
