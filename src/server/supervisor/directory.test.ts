import { chmodSync, cpSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { forSeeds, seedsToRun } from '#support/base.ts'
import { temporaryDirectory } from '#support/host.ts'
import { areUsable, deriveCertificates } from './certificates.ts'
import { MemberDirectory } from './directory.ts'
import type { MemberSetup } from './messages.ts'

const [OLD, NEW, OTHER] = ['o', 'n', 'x'].map((letter) => letter.repeat(32)) as [string, string, string]
const CLUSTER = { peers: 'a,b,c' }

async function setupOf(secrets: string[], more: Partial<MemberSetup> = {}, host = 'a'): Promise<MemberSetup> {
  const certificates = await deriveCertificates(secrets, [host])
  const endpoint = 'https://127.0.0.1:2379'
  return { flags: [], directory: '', endpoint, settings: {}, certificates, hasSecret: true, knownRemoval: 0, ...more }
}

function prepared(t: Test, setup: MemberSetup): MemberDirectory {
  const directory = new MemberDirectory(temporaryDirectory(t))
  directory.prepare(setup)
  return directory
}

t.test('a member is shared if its store and address are the same, and a secret fits', async (t) => {
  const directory = prepared(t, await setupOf([OLD, NEW], { settings: { logLevel: 'info' } }))
  for (const [setup, expected] of [
    [setupOf([OLD, NEW], { settings: { logLevel: 'info' } }), { differences: [], port: 2379 }],
    [
      setupOf([NEW], { settings: { maxTxnOps: '1' } }),
      { differences: ['logLevel', 'maxTxnOps', 'secret'], port: 2379 },
    ],
    [setupOf([OTHER], { hasSecret: false }), { differences: ['logLevel'], port: 2379 }],
    [setupOf([OTHER]), 'other member'],
    [setupOf([OLD], {}, 'b'), 'other member'],
    [setupOf([OLD], { endpoint: 'https://127.0.0.1:237' }), 'other member'],
    [setupOf([OLD, NEW], { endpoint: undefined }), { differences: ['logLevel'], port: 2379 }],
    [setupOf([OLD], { settings: CLUSTER }), 'other store'],
  ] as const)
    t.strictSame(directory.fit(directory.describe(), await setup), expected)
})

t.test('without settings, as 0.10.0 leaves it, the directory of a cluster tells the store', async (t) => {
  const [single, member] = [await setupOf([OLD]), await setupOf([OLD], { settings: CLUSTER })]
  const directory = prepared(t, single)
  rmSync(join(directory.path, 'settings'))
  const fits = () => [single, member].map((setup) => directory.fit(directory.describe(), setup))
  t.strictSame(fits(), [{ differences: [], port: 2379 }, 'other store'])
  mkdirSync(directory.cluster)
  t.strictSame(fits(), ['other store', { differences: [], port: 2379 }])
})

t.test("a worker of a copied directory does not use the original's port", async (t) => {
  const setup = await setupOf([OLD])
  const copy = new MemberDirectory(temporaryDirectory(t))
  cpSync(prepared(t, setup).path, copy.path, { recursive: true })
  const fit = () => copy.fit(copy.describe(), { ...setup, endpoint: undefined })
  t.equal(fit(), 'other member')
  copy.prepare({ ...setup, endpoint: 'https://127.0.0.1:61000' })
  t.strictSame(fit(), { differences: [], port: 61_000 })
})

t.test('the keys of a single member come along after a crash at any step, but never outdated ones', async (t) => {
  const directory = prepared(t, await setupOf([OLD]))
  const own = { peers: 'a' }
  const record = (store: string): string => join(store, 'member/cluster.json')
  const createSingle = (): void => {
    mkdirSync(join(directory.single, 'member'), { recursive: true })
    writeFileSync(record(directory.single), 'single')
  }
  t.notOk(directory.bringsKeys(CLUSTER), 'there are none')
  createSingle()
  t.ok(directory.bringsKeys(own), 'also after the first rename')
  mkdirSync(join(directory.cluster, 'member'), { recursive: true })
  t.ok(directory.bringsKeys(own), 'before it')
  directory.bringKeys()
  t.equal(readFileSync(record(directory.cluster), 'utf8'), 'single')
  t.same([directory.bringsKeys(own), directory.bringsKeys(CLUSTER)], [false, false], 'after the second')

  // 0.11.0 has left the single store behind, and the member is now to heal from an empty directory.
  createSingle()
  directory.prepare(await setupOf([OLD], { settings: CLUSTER }))
  rmSync(directory.cluster, { recursive: true })
  t.same([directory.bringsKeys(own), directory.bringsKeys(CLUSTER)], [false, false])
})

t.test('certificates stay until the secrets or the host change', async (t) => {
  const first = await setupOf([OLD])
  for (const [next, isKept] of [
    [await setupOf([OLD]), true],
    [await setupOf([OTHER], { hasSecret: false }), true],
    [await setupOf([OLD, NEW]), false],
    [await setupOf([OLD], {}, 'b'), false],
  ] as const) {
    const directory = prepared(t, first)
    directory.prepare(next)
    t.same(directory.certificates(), (isKept ? first : next).certificates)
  }
})

t.test(
  'keys and options are private, also kept keys',
  { skip: process.platform === 'win32' && 'no modes' },
  async (t) => {
    const setup = await setupOf([OLD])
    const directory = prepared(t, setup)
    chmodSync(directory.pem('client-key'), 0o644)
    directory.prepare(setup)
    for (const name of ['tls/client-key.pem', 'tls/server-key.pem', 'settings'])
      t.equal(statSync(join(directory.path, name)).mode & 0o777, 0o600, name)
  },
)

t.test('files that a crash has cut or mixed cause no exception, and are written again', async (t) => {
  const [setup, foreign] = [await setupOf([OLD], { hasSecret: false }), prepared(t, await setupOf([OTHER]))]
  const directory = prepared(t, setup)
  const names = ['ca', 'client', 'client-key', 'server', 'server-key'].map((name) => `tls/${name}.pem`)
  await forSeeds(seedsToRun(60), async (random) => {
    const name = [...names, 'settings', 'pid', 'tools.sh'][random.below(names.length + 3)]!
    const text = readFileSync(join(foreign.path, name), 'utf8')
    const damaged = [text, text.slice(0, random.below(text.length - 1)), 'null', '-1'][random.below(4)]!
    writeFileSync(join(directory.path, name), damaged)
    directory.fit(directory.describe(), setup)
    directory.prepare(setup)
    t.same(directory.certificates(), setup.certificates, name)
    t.ok(areUsable(directory.certificates(), setup.certificates, true))
    t.strictSame(
      [directory.fit(directory.describe(), setup), directory.holder],
      [{ differences: [], port: 2379 }, process.pid],
    )
  })
})
