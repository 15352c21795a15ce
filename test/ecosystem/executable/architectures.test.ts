// Data written on one architecture opens on the other. The one that is not this machine's runs under qemu.
//
// Runs: release
// Needs: bare system, qemu, readelf, etcd 3.7, etcdctl 3.7, etcdutl 3.7, openssl
import { execFileSync } from 'node:child_process'
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { brotliDecompressSync } from 'node:zlib'
import t from 'tap'
import { containing, matches } from '#support/match.ts'
import { RELEASES } from '../../integration/upgrade/releases.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'
import { ARCHITECTURES, archivesUnderTest } from './archives.ts'
import { BareSystem } from './bare-system.ts'
import { BareMember } from './member.ts'

const ROOT = '--user=root:secret'

const shared = new Workbench(t)
const archives = archivesUnderTest(shared)
const systems = ARCHITECTURES.map((arch) => ({ arch, system: new BareSystem(shared, archives, arch) }))

/** Returns the keys now and in the past, their hash, and the leases. The login checks a hash of bcrypt. */
const stateOf = async (bare: BareMember): Promise<unknown> => {
  const keysAt = async (revision: number): Promise<unknown> =>
    (JSON.parse(await bare.etcdctl(ROOT, 'get', '', '--prefix', `--rev=${revision}`, '-w=json')) as { kvs: unknown })
      .kvs
  return [await keysAt(0), await keysAt(5), await hashOf(bare, ROOT), await bare.etcdctl(ROOT, 'lease', 'list')]
}
const hashOf = async (bare: BareMember, ...flags: string[]): Promise<number> =>
  Number((await bare.etcdctl(...flags, 'endpoint', 'hashkv')).split(', ')[1])

for (const [i, from] of systems.entries()) {
  const to = systems[1 - i]!
  for (const isEncrypted of [false, true]) {
    t.test(`${isEncrypted ? 'encrypted' : 'plain'} data of ${from.arch} opens on ${to.arch}`, async (t) => {
      const bare = await BareMember.make(new Workbench(t))
      const keys = join(bare.directory, 'keys')
      writeFileSync(keys, `first: ${'ab'.repeat(32)}\n`, { mode: 0o600 })
      await bare.start(from.system, { extra: isEncrypted ? [`--quorate-encryption-keys=${keys}`] : [] })
      const lease = (await bare.etcdctl('lease', 'grant', '3600')).split(' ')[1]!
      await bare.etcdctl('put', 'leased', 'value', `--lease=${lease}`)
      for (let n = 0; n < 10; n++) await bare.etcdctl('put', `key/${n % 4}`, `ä${n}`.repeat(3 ** n))
      await bare.etcdctl('del', 'key/0')
      await bare.etcdctl('compact', '4', '--physical')
      await bare.etcdctl('user', 'add', 'root:secret')
      await bare.etcdctl('auth', 'enable')
      const stored = await stateOf(bare)
      matches(t, stored, [{ length: 4 }, { length: 4 }, Number, containing(lease)])

      await bare.member.terminate()
      await bare.start(to.system)
      t.strictSame(await stateOf(bare), stored, 'after a stop')

      await bare.etcdctl(ROOT, 'put', 'last', to.arch)
      const logged = await stateOf(bare)
      await bare.member.kill()
      await bare.start(from.system)
      t.strictSame(await stateOf(bare), logged, 'and back, after a kill')
    })
  }

  t.test(`${from.arch} converts the LevelDB store that the first release wrote on x64`, async (t) => {
    const bare = await BareMember.make(new Workbench(t))
    const { commit, stored } = RELEASES[0]!
    const sample = readFileSync(join(repositoryRoot, `test/integration/upgrade/testdata/data-${commit}.tar.br`))
    execFileSync('tar', ['-x', '--no-same-owner', '-C', bare.directory], { input: brotliDecompressSync(sample) })
    renameSync(join(bare.directory, 'data'), bare.member.dataDir)
    await bare.start(from.system, { withoutInitial: true })
    t.equal(await hashOf(bare), stored.hash)
  })
}
