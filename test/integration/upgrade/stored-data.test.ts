// Opens a data directory of each release with the current build, and compares every recorded value.
import { createHash } from 'node:crypto'
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SignJWT } from 'jose'
import t, { type Test } from 'tap'
import { matches } from '#support/match.ts'
import { keysFlag } from '../encryption/secrets.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import type {
  HashKVResponse,
  KeyValue,
  LeaseTimeToLiveResponse,
  MemberListResponse,
  PutResponse,
  RangeResponse,
} from '../../support/messages.ts'
import { frequentCommand } from '../../support/quorate-command.ts'
import { missing } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'
import { RELEASES, type StoredValues } from './releases.ts'
import { unpack } from './samples.ts'

/** Two rounds, so that each new key is also overwritten. */
const FEW_WRITES = 40
const MANY_WRITES = 300
const WRITES_AT_ONCE = 20
/** All keys, as requested by `etcdctl get "" --prefix`. */
const EVERYTHING = { key: Buffer.of(0), range_end: Buffer.of(0) }
/** The release's member has this name and these URLs; the current process listens on other ports. */
const flagsOf = ({ member }: StoredValues): string[] => [
  ...['--name', 'keeper', '--initial-cluster', 'keeper=http://127.0.0.1:27380'],
  ...['--initial-advertise-peer-urls', 'http://127.0.0.1:27380', '--advertise-client-urls', member.split(', ')[4]!],
  `--auth-token=jwt,sign-method=HS256,priv-key=${tokenKeyFile}`,
]

// The samples' passwords were not recorded, so the servers get a key with which this test signs root's token.
const TOKEN_KEY = Buffer.alloc(32, 'k')
const tokenKeyFile = join(new Workbench(t).directory(), 'token-key')
writeFileSync(tokenKeyFile, TOKEN_KEY)

type Client = Pick<GrpcClient, 'call' | 'collect'>

const asRoot = async (client: Client, { authStore }: StoredValues): Promise<Client> => {
  if (authStore === undefined) return client
  const { authRevision } = await client.call<{ authRevision: string }>('Auth/AuthStatus')
  const token = await new SignJWT({ username: 'root', revision: Number(authRevision) })
    .setProtectedHeader({ alg: 'HS256' })
    .setExpirationTime('1d')
    .sign(TOKEN_KEY)
  return {
    call: (name, request) => client.call(name, request, { metadata: { token } }),
    collect: (name, request) => client.collect(name, request, { metadata: { token } }),
  }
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

const contentsAt = async (client: Client, revision: number): Promise<string> => {
  const { count, kvs } = await client.call<RangeResponse>('KV/Range', { ...EVERYTHING, revision: String(revision) })
  const printed = JSON.stringify({ count: Number(count), kvs: kvs.map(printedKey) })
  return createHash('sha256').update(`${printed}\n`).digest('hex')
}

const memberList = async (client: Client): Promise<string[]> => {
  const { members } = await client.call<MemberListResponse>('Cluster/MemberList')
  return members.map(({ ID, name, peerURLs, clientURLs, isLearner }) =>
    [BigInt(ID).toString(16), 'started', name, peerURLs.join(','), clientURLs.join(','), isLearner].join(', '),
  )
}

const checkValues = async (t: Test, client: Client, stored: StoredValues): Promise<void> => {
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

for (const { commit, stored } of RELEASES) {
  t.test(`encrypts the data directory of ${commit}`, { skip: missing('tar') }, async (t) => {
    const workbench = new Workbench(t)
    const flags = [...flagsOf(stored), keysFlag(workbench.directory(), 'a')]
    const dataDir = unpack(`data-${commit}.tar.br`, workbench.directory())
    const server = await workbench.start('quorate', { dataDir, flags })
    await checkValues(t, await asRoot(workbench.own(new GrpcClient(server.endpoint)), stored), stored)
  })
}

const SAMPLES = RELEASES.flatMap(({ commit, encrypted, ...release }) => [
  { ...release, name: commit, isEncrypted: false },
  ...(encrypted === undefined
    ? []
    : [{ ...release, name: `${commit}-encrypted`, stored: encrypted, isEncrypted: true }]),
])

/** Returns whether a sample is the oldest or the newest of its format. */
function isOutermost(sample: (typeof SAMPLES)[number]): boolean {
  const alike = SAMPLES.filter(
    ({ dataVersion, isEncrypted }) => dataVersion === sample.dataVersion && isEncrypted === sample.isEncrypted,
  )
  return sample === alike[0] || sample === alike.at(-1)
}

for (const sample of SAMPLES) {
  const { name, dataVersion, stored, isEncrypted, hasArchive } = sample
  // Each end costs a start. By the second one, the current build has already opened the directory twice.
  const ends = isOutermost(sample) ? (['kill', 'terminate'] as const) : (['kill'] as const)
  const writes = isOutermost(sample) ? MANY_WRITES : FEW_WRITES
  const keysOf = (dataDir: string): string[] =>
    isEncrypted ? [`--quorate-encryption-keys=${join(dataDir, '../keys')}`] : []

  t.test(`opens the data directory of ${name} (version ${dataVersion})`, { skip: missing('tar') }, async (t) => {
    const workbench = new Workbench(t)
    const dataDir = unpack(`data-${name}.tar.br`, workbench.directory())
    matches(t, await frequentCommand(workbench, ['verify', '--data-dir', dataDir, ...keysOf(dataDir)]), { code: 0 })
    const server = await workbench.start('quorate', { dataDir, flags: [...flagsOf(stored), ...keysOf(dataDir)] })
    const anonymous = workbench.own(new GrpcClient(server.endpoint))
    const client = await asRoot(anonymous, stored)
    const newestRevision = async (): Promise<number> =>
      Number(
        (await client.call<RangeResponse>('KV/Range', { key: Buffer.from('k'), count_only: true })).header.revision,
      )

    t.equal(server.log.includes('upgraded the store'), dataVersion < 3, 'the start upgrades the format, not verify')
    if (stored.authStore !== undefined) {
      await t.rejects(anonymous.call('KV/Range', { key: Buffer.from('k') }), /user name is empty/)
      const { users } = await client.call<{ users: string[] }>('Auth/UserList')
      const { roles } = await client.call<{ roles: string[] }>('Auth/RoleList')
      t.same({ users, roles }, stored.authStore)
    }
    t.equal(await newestRevision(), stored.revision, 'newest revision')
    await checkValues(t, client, stored)

    if (hasArchive) {
      // A sample's archive has one snapshot. The member that it was taken from supplies the next one.
      const archive = join(dataDir, '../archive')
      const full = readdirSync(archive).find((file) => file.startsWith('full-'))!
      const chunks = await client.collect<{ blob: Buffer }>('Maintenance/Snapshot', {})
      const next = join(archive, full.replace(/\d+/, String(stored.revision)))
      writeFileSync(next, Buffer.concat(chunks.map(({ blob }) => blob)))
      const args = ['backup', 'verify', '--replay', '--from', archive, ...keysOf(dataDir)]
      const stdout = new RegExp(`: ok \\(from \\d+, to ${stored.revision}, compared [1-9]`)
      matches(
        t,
        await frequentCommand(workbench, args),
        { code: 0, stdout },
        'the archive gives the keys of the member',
      )
    }

    for (let done = 0; done < writes; done += WRITES_AT_ONCE) {
      const puts = Array.from({ length: WRITES_AT_ONCE }, (_, i) =>
        client.call<PutResponse>('KV/Put', { key: Buffer.from(`new/${i}`), value: Buffer.from(`value ${done + i}`) }),
      )
      const revisions = (await Promise.all(puts)).map(({ header }) => Number(header.revision)).sort((a, b) => a - b)
      t.same(
        revisions,
        puts.map((_, i) => stored.revision + done + i + 1),
        'each write gets one of the next revisions',
      )
    }
    const after = stored.revision + writes
    const contentsAfter = await contentsAt(client, after)
    await checkValues(t, client, stored)

    for (const end of ends) {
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
    const dataDir = unpack(`data-${name}.tar.br`, workbench.directory())
    const from = ['--from', join(dataDir, '../archive'), ...keysOf(dataDir)]
    const output = join(workbench.directory(), 'restored.db')
    matches(t, await frequentCommand(workbench, ['backup', 'verify', ...from]), { code: 0 })
    matches(t, await frequentCommand(workbench, ['backup', 'restore', ...from, '--output', output]), { code: 0 })
    const { stdout } = await frequentCommand(workbench, ['snapshot', 'status', output, '-w', 'json'])
    matches(t, JSON.parse(stdout), { revision: stored.revision + 1e9 })
  })
}
