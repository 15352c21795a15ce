// Programs of users in a directory with the installed package: a test, types, CommonJS.
import { execFile } from 'node:child_process'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { cleanEnvironment } from '../../support/child.ts'
import { repositoryRoot } from '../../support/repository.ts'

const run = promisify(execFile)
const TIMEOUT_MS = 5 * 60_000

/** The part of a tap test that is needed here. */
interface Test {
  test(name: string, options: { skip: string | false }, body: (t: Test) => Promise<void>): Promise<unknown>
  match(found: unknown, wanted: unknown): unknown
}

const TEST = `import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { Etcd3 } from 'etcd3'
import { startEtcd } from 'quorate'

const etcd = await startEtcd()
const other = new Etcd3({ hosts: etcd.endpoint })
after(async () => {
  other.close()
  await etcd.close()
})

test('both clients see the same', async () => {
  await other.put('a').value('1')
  assert.equal((await etcd.client.get('a'))?.value, '1')
  const watch = etcd.client.watchAll('b/')
  await watch.ready
  await other.put('b/1').value('2')
  assert.equal((await watch.next()).value.key, 'b/1')
})
`

const TYPES = `import { connect as connectOnly } from 'quorate/client'
import { type Etcd, type EtcdClient, EtcdError, type KeyValue, connect, startCluster, startEtcd } from 'quorate'

const etcd: Etcd = await startEtcd({ maxTxnOps: 5, logger: ({ message }) => void message.length })
const found: KeyValue | undefined = await etcd.client.get('a')
const result = await etcd.client.txn().if({ key: 'a', exists: true }).then({ put: 'a', value: 'b' }).else({ getAll: '' })
const revision: number = result.ok ? result.results[0].revision : result.results[0].length
for await (const { type } of etcd.client.watch('a')) if (type === 'put') break
// @ts-expect-error: there is no such option
await startEtcd({ ports: 1 })
// @ts-expect-error: a value is text or bytes
await etcd.client.put('a', 1)
const maybe: number | undefined = Math.random() > 2 ? 1 : undefined
await startEtcd({ maxTxnOps: maybe, dataDir: undefined })
await etcd.client.getAll('a', { limit: maybe, timeoutMs: maybe })
const settings = await etcd.client.getJson<{ colour: string }>('settings')
for await (const { key } of etcd.client.scan('a/')) key.toUpperCase()
const client = await connect({ endpoints: (await startCluster(3)).endpoints, tls: undefined })
await startEtcd({ port: 0 })
await client.close().catch((error: unknown) => error instanceof EtcdError && error.code === 'UNAVAILABLE')
const visits: number = await client.atomically(async (store) => (await store.getPrefix('a')).length)
const elsewhere: EtcdClient = (await connectOnly({ endpoints: 'a' })).namespace('b/')
const both: readonly EtcdClient[] = [client, elsewhere]
export { both, found, revision, settings, visits }
`

const COMMONJS_TYPES = `import quorate = require('quorate')
import client = require('quorate/client')
const start = async (): Promise<string | undefined> => {
  const etcd: quorate.Etcd = await quorate.startEtcd()
  try {
    const other: quorate.EtcdClient = await client.connect({ endpoints: etcd.endpoint })
    return (await other.get('a'))?.value
  } catch (error) {
    if (error instanceof quorate.EtcdError) return error.code
    throw error
  }
}
export = start
`

/** A program and its libraries may load the package in either way. */
const BOTH = `import { createRequire } from 'node:module'
import { EtcdError, startEtcd } from 'quorate'

const required = createRequire(import.meta.url)('quorate')
const etcd = await required.startEtcd()
const client = await required.connect({ endpoints: etcd.endpoint })
for (const each of [etcd.client, client]) {
  const error = await each.put('a', '1', { lease: 5n }).catch((error) => error)
  console.log(error instanceof EtcdError && error instanceof required.EtcdError, startEtcd === required.startEtcd)
}
await client.close()
await etcd.close()
`

const IMPORTED_LATE = `import('quorate').then(async ({ startEtcd }) => {
  const etcd = await startEtcd()
  console.log((await etcd.client.put('a', '1')).revision)
  await etcd.close()
})
`

const COMMONJS = `const { startEtcd } = require('quorate')
startEtcd().then(async (etcd) => {
  await etcd.client.put('a', 'required')
  console.log((await etcd.client.get('a')).value)
  await etcd.close()
})
`

/** `directory` has the package in its `node_modules`. */
export async function testPrograms(t: Test, directory: string): Promise<void> {
  for (const name of ['etcd3', '@types']) {
    symlinkSync(join(repositoryRoot, 'node_modules', name), join(directory, 'node_modules', name))
  }
  const node = async (...args: string[]): Promise<string> => {
    const { stdout } = await run(process.execPath, args, {
      cwd: directory,
      env: cleanEnvironment(),
      timeout: TIMEOUT_MS,
    })
    return stdout
  }
  const write = (name: string, text: string): void => writeFileSync(join(directory, name), text)

  await t.test('runs a test with its own server, which ends by itself', { skip: false }, async (t) => {
    write('a.test.mjs', TEST)
    t.match(await node('--test', 'a.test.mjs'), /pass 1\n[^]*fail 0\n/)
  })

  await t.test('resolves types', { skip: false }, async (t) => {
    mkdirSync(join(directory, 'types'))
    write('types/program.mts', TYPES)
    write('types/commonjs.cts', COMMONJS_TYPES)
    const strict = { strict: true, exactOptionalPropertyTypes: true, noUncheckedIndexedAccess: true }
    // The package's declarations are checked, but not the compiler's own.
    const common = { ...strict, target: 'es2022', noEmit: true, skipDefaultLibCheck: true, types: ['node'] }
    const setups = [
      { module: 'node16', files: ['program.mts', 'commonjs.cts'] },
      { module: 'nodenext', files: ['program.mts', 'commonjs.cts'] },
      // The compiler's default: without the types of Node.js.
      { module: 'nodenext', target: 'esnext', types: [], files: ['program.mts'] },
      { module: 'esnext', moduleResolution: 'bundler', files: ['program.mts'] },
    ]
    const compile = async (compiler: string, { files, ...setup }: (typeof setups)[number]): Promise<void> => {
      write('types/tsconfig.json', JSON.stringify({ compilerOptions: { ...common, ...setup }, files }))
      t.match(await node(join(repositoryRoot, 'node_modules', compiler, 'bin/tsc'), '-p', 'types'), /^$/)
    }
    for (const setup of setups) await compile('typescript-native', setup)
    // TypeScript 7 no longer has this resolution mode, which ignores a package's `exports`.
    write('types/commonjs.ts', COMMONJS_TYPES)
    const node10 = { module: 'commonjs', moduleResolution: 'node10', ignoreDeprecations: '6.0', files: ['commonjs.ts'] }
    await compile('typescript', node10)
  })

  await t.test('works with `require` in CommonJS', { skip: false }, async (t) => {
    write('program.cjs', COMMONJS)
    t.match(await node('program.cjs'), /^required\n$/)
  })

  await t.test('`import` and `require` give the same module, in threads too', { skip: false }, async (t) => {
    write('both.mjs', BOTH)
    const same = 'true true\n'.repeat(2)
    t.match(await node('both.mjs'), new RegExp(`^${same}$`))
    write('thread.mjs', `import { Worker } from 'node:worker_threads'\nnew Worker('./both.mjs')`)
    t.match(await node('thread.mjs'), new RegExp(`^${same}$`))
    write('late.cjs', IMPORTED_LATE)
    t.match(await node('late.cjs'), /^2\n$/)
  })
}
