// Opens a data directory of each release with the current build, and compares every recorded value.
//
// Runs: long
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { brotliDecompressSync } from 'node:zlib'
import t, { type Test } from 'tap'
import { Keyring, readKeyFile, sealedFileSystem } from '#src/storage/encryption/index.js'
import { nodeFileSystem } from '#src/host/index.js'
import { openStoreIn } from '../../support/disk-store.js'
import { keysFlag } from '../encryption/secrets.js'
import { GrpcClient } from '../../support/grpc-client.js'
import type {
  HashKVResponse,
  KeyValue,
  LeaseTimeToLiveResponse,
  MemberListResponse,
  PutResponse,
  RangeResponse,
} from '../../support/messages.js'
import { quorateCommand } from '../../support/quorate-command.js'
import { missing, repositoryRoot } from '../../support/repository.js'
import { Workbench } from '../../support/workbench.js'
import { RELEASES, type StoredValues } from './releases.js'

t.setTimeout(RELEASES.length * 60_000)

const WRITES = 300
/** All keys, as requested by `etcdctl get "" --prefix`. */
const EVERYTHING = { key: Buffer.of(0), range_end: Buffer.of(0) }
/** The release's member has this name and these URLs; the current process listens on other ports. */
const flagsOf = ({ member }: StoredValues): string[] => [
  ...['--name', 'keeper', '--initial-cluster', 'keeper=http://127.0.0.1:27380'],
  ...['--initial-advertise-peer-urls', 'http://127.0.0.1:27380', '--advertise-client-urls', member.split(', ')[4]!],
]

const unpack = (sample: string, directory: string): string => {
  const archive = readFileSync(join(repositoryRoot, `test/integration/upgrade/testdata/data-${sample}.tar.br`))
  const { status, stderr } = spawnSync('tar', ['-x', '-f', '-', '-C', directory], {
    // One buffer holds it all: a sample has a preallocated log of 64 MB.
    input: brotliDecompressSync(archive, { chunkSize: 2 ** 28 }),
  })
  if (status !== 0) throw new Error(`tar: ${stderr}`)
  return join(directory, 'data')
}

/** Formats a key like `etcdctl -w json | jq -cS`: sorted names, no zero values, numbers of double precision. */
const printedKey = ({ create_revision, key, lease, mod_revision, value, version }: KeyValue): object => ({
  create_revision: Number(create_revision),
  key: key.toString('base64'),
  ...(lease === '0' ? {} : { lease: Number(lease) }),
  mod_revision: Number(mod_revision),
  ...(value.length === 0 ? {} : { value: value.toString('base64') }),
  version: Number(version),
})

const contentsAt = async (client: GrpcClient, revision: number): Promise<string> => {
  const { count, kvs } = await client.call<RangeResponse>('KV/Range', { ...EVERYTHING, revision: String(revision) })
  const printed = JSON.stringify({ count: Number(count), kvs: kvs.map(printedKey) })
  return createHash('sha256').update(`${printed}\n`).digest('hex')
}

const memberList = async (client: GrpcClient): Promise<string[]> => {
  const { members } = await client.call<MemberListResponse>('Cluster/MemberList')
  return members.map(({ ID, name, peerURLs, clientURLs, isLearner }) =>
    [BigInt(ID).toString(16), 'started', name, peerURLs.join(','), clientURLs.join(','), isLearner].join(', '),
  )
}

const checkValues = async (t: Test, client: GrpcClient, stored: StoredValues): Promise<void> => {
  const { revision, hash, compactRevision, contents, member, lease } = stored
  const found = await client.call<HashKVResponse>('Maintenance/HashKV', { revision: String(revision) })
  t.equal(found.hash, hash, `hash at revision ${revision}`)
  t.equal(Number(found.compact_revision), compactRevision, 'compact revision')
  for (const [at, digest] of Object.entries(contents)) {
    t.equal(await contentsAt(client, Number(at)), digest, `contents at revision ${at}`)
  }
  t.same(await memberList(client), [member], 'member list')
  const ID = BigInt(`0x${lease.id}`).toString()
  const { keys, TTL } = await client.call<LeaseTimeToLiveResponse>('Lease/LeaseTimeToLive', { ID, keys: true })
  t.same(keys.map(String), lease.keys, 'keys of the lease')
  t.ok(Number(TTL) > 0, 'the lease runs')
}

/** Switches authentication off in the copy, since the passwords were not recorded. */
const switchAuthOff = async (dataDir: string, keyFile?: string): Promise<void> => {
  const disk = nodeFileSystem()
  const keys = keyFile === undefined ? [] : await readKeyFile(disk, keyFile)
  const keyring = await Keyring.read(disk, join(dataDir, 'member'), keys)
  const fs = keyring === undefined ? disk : sealedFileSystem(disk, keyring)
  const store = await openStoreIn(join(dataDir, 'member/store'), { fs })
  await store.write([{ bucket: 'auth', key: Buffer.from('authEnabled'), value: Buffer.of(0) }])
  await store.close()
}

for (const { commit, stored } of RELEASES) {
  t.test(`encrypts the data directory of ${commit}`, { skip: missing('tar') }, async (t) => {
    const workbench = new Workbench(t)
    const flags = [...flagsOf(stored), keysFlag(workbench.directory(), 'a')]
    const dataDir = unpack(commit, workbench.directory())
    if (stored.authStore !== undefined) await switchAuthOff(dataDir)
    const server = await workbench.start('quorate', { dataDir, flags })
    await checkValues(t, workbench.own(new GrpcClient(server.endpoint)), stored)
  })
}

const SAMPLES = RELEASES.flatMap(({ commit, encrypted, ...release }) => [
  { ...release, name: commit, isEncrypted: false },
  ...(encrypted === undefined
    ? []
    : [{ ...release, name: `${commit}-encrypted`, stored: encrypted, isEncrypted: true }]),
])

for (const { name, dataVersion, stored, isEncrypted, hasArchive } of SAMPLES) {
  const keyFileOf = (dataDir: string): string | undefined => (isEncrypted ? join(dataDir, '../keys') : undefined)
  const keysOf = (dataDir: string): string[] => (isEncrypted ? [`--quorate-encryption-keys=${keyFileOf(dataDir)}`] : [])

  t.test(`opens the data directory of ${name} (version ${dataVersion})`, { skip: missing('tar') }, async (t) => {
    const workbench = new Workbench(t)
    const dataDir = unpack(name, workbench.directory())
    t.match(await quorateCommand(workbench, ['verify', '--data-dir', dataDir, ...keysOf(dataDir)]), { code: 0 })
    const server = await workbench.start('quorate', { dataDir, flags: [...flagsOf(stored), ...keysOf(dataDir)] })
    const client = workbench.own(new GrpcClient(server.endpoint))
    const newestRevision = async (): Promise<number> =>
      Number(
        (await client.call<RangeResponse>('KV/Range', { key: Buffer.from('k'), count_only: true })).header.revision,
      )

    t.equal(server.log.includes('upgraded the store'), dataVersion === 1, 'the start upgrades format 1, not verify')
    if (stored.authStore !== undefined) {
      await t.rejects(newestRevision(), /user name is empty/)
      await server.terminate()
      await switchAuthOff(dataDir, keyFileOf(dataDir))
      await server.restart()
      const { users } = await client.call<{ users: string[] }>('Auth/UserList')
      const { roles } = await client.call<{ roles: string[] }>('Auth/RoleList')
      t.same({ users, roles }, stored.authStore)
    }
    t.equal(await newestRevision(), stored.revision, 'newest revision')
    await checkValues(t, client, stored)

    for (let i = 1; i <= WRITES; i++) {
      const put = { key: Buffer.from(`new/${i % 50}`), value: Buffer.from(`value ${i}`) }
      const { header } = await client.call<PutResponse>('KV/Put', put)
      if (Number(header.revision) !== stored.revision + i) t.fail(`write ${i} got revision ${header.revision}`)
    }
    const after = stored.revision + WRITES
    const contentsAfter = await contentsAt(client, after)
    await checkValues(t, client, stored)

    for (const end of ['kill', 'terminate'] as const) {
      await server[end]()
      await server.restart()
      t.equal(await newestRevision(), after, `newest revision after ${end}`)
      t.equal(await contentsAt(client, after), contentsAfter, `new contents after ${end}`)
      await checkValues(t, client, stored)
    }
  })

  if (!hasArchive) continue
  t.test(`restores the archive of ${name}`, { skip: missing('tar') }, async (t) => {
    const workbench = new Workbench(t)
    const sample = unpack(name, workbench.directory())
    const from = ['--from', join(sample, '../archive'), ...keysOf(sample)]
    const output = join(workbench.directory(), 'restored.db')
    t.match(await quorateCommand(workbench, ['backup', 'verify', ...from]), { code: 0 })
    t.match(await quorateCommand(workbench, ['backup', 'restore', ...from, '--output', output]), { code: 0 })
    const { stdout } = await quorateCommand(workbench, ['snapshot', 'status', output, '-w', 'json'])
    t.match(JSON.parse(stdout), { revision: stored.revision })
  })
}
