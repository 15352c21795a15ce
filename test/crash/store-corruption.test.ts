// Corrupts the store of a killed member: the member must return with all acknowledged data, or its start must be
// refused with the file, the offset and the remedy.
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { runSeed, seededRandom, type SeededRandom } from '#support/base.ts'
import { GrpcClient } from '../support/grpc-client.ts'
import type { HashKVResponse, LeaseLeasesResponse, PutResponse, RangeResponse } from '../support/messages.ts'
import { waitFor } from '../support/wait.ts'
import { Workbench } from '../support/workbench.ts'

const SEED = runSeed()

t.setTimeout(0)

/** State visible to clients: revisions and their history, keys, leases, alarms, members. */
const stateOf = async ({ endpoint }: { endpoint: string }): Promise<string> => {
  const client = new GrpcClient(endpoint)
  try {
    const { header, count } = await client.call<RangeResponse>('KV/Range', {
      key: Buffer.of(0),
      range_end: Buffer.of(0),
      count_only: true,
    })
    const { hash, compact_revision } = await client.call<HashKVResponse>('Maintenance/HashKV', {
      revision: header.revision,
    })
    const { leases } = await client.call<LeaseLeasesResponse>('Lease/LeaseLeases')
    const { alarms } = await client.call<{ alarms: object[] }>('Maintenance/Alarm', { action: 'GET' })
    const { members } = await client.call<{ members: object[] }>('Cluster/MemberList')
    const ids = leases.map(({ ID }) => ID).sort()
    return JSON.stringify({ revision: header.revision, count, hash, compact_revision, ids, alarms, members })
  } finally {
    client.close()
  }
}

const put = (client: GrpcClient, key: string, value: Buffer, lease = '0'): Promise<PutResponse> =>
  client.call('KV/Put', { key: Buffer.from(key), value, lease })

/**
 * Writes many small batches to the store's log, with snapshots of the raft log among them, and rows in most buckets.
 */
const fill = async ({ endpoint }: { endpoint: string }, random: SeededRandom): Promise<void> => {
  const client = new GrpcClient(endpoint)
  try {
    for (let batch = 0; batch < 20; batch++) {
      const id = String(1000 + batch)
      await client.call('Lease/LeaseGrant', { ID: id, TTL: '100000' })
      const puts = Array.from({ length: 50 }, (_, i) =>
        put(client, `k${random.below(400)}`, Buffer.alloc(random.below(600), i), i === 0 ? id : '0'),
      )
      await Promise.all(puts)
      if (batch === 3) await client.call('Lease/LeaseRevoke', { ID: '1001' })
      if (batch === 5) await client.call('KV/Compact', { revision: '100', physical: true })
    }
    const alarm = { alarm: 'NOSPACE', memberID: '7' }
    for (const action of ['ACTIVATE', 'DEACTIVATE', 'ACTIVATE'])
      await client.call('Maintenance/Alarm', { action, ...alarm })
  } finally {
    client.close()
  }
}

/** Commits the store of an idle member until its journal has more than `bytes`, and no snapshot is about to empty it. */
async function growJournal(member: { endpoint: string; log: string }, dataDir: string, bytes: number): Promise<void> {
  const client = new GrpcClient(member.endpoint)
  const isGrown = async (): Promise<boolean> => {
    await client.call('Maintenance/Hash')
    if (member.log.lastIndexOf('triggering snapshot') > member.log.lastIndexOf('saved snapshot')) return false
    return readdirSync(dataDir, { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.log'))
      .some((name) => (statSync(join(dataDir, name), { throwIfNoEntry: false })?.size ?? 0) > bytes)
  }
  await waitFor('batches in the journal', isGrown, { intervalMs: 0 }).finally(() => client.close())
}

/** More than the journal's last batch. A flipped length in that batch is the same as a torn write, and no corruption. */
const TAIL_BYTES = 400

const flip = (path: string, at: number): void => {
  const bytes = readFileSync(path)
  bytes[at]! ^= 1
  writeFileSync(path, bytes)
}

const storeFile = ({ dataDir }: { dataDir: string }, ending: string): string => {
  const directory = join(dataDir, 'member/store')
  const name = readdirSync(directory).filter((name) => name.endsWith(ending) || name.startsWith(ending))[0]
  if (name === undefined) throw new Error(`no ${ending} in ${readdirSync(directory).join(' ')}`)
  return join(directory, name)
}

t.test(`revisions lost in a corrupt store are restored from the log (seed ${SEED})`, async (t) => {
  const workbench = new Workbench(t)
  const flags = ['--backend-batch-limit=50', '--snapshot-count=150', '--max-snapshots=2']
  const server = await workbench.start('quorate', { flags })
  const random = seededRandom(SEED)
  await fill(server, random)
  const expected = await stateOf(server)
  await growJournal(server, server.options.dataDir, 2000)
  await server.kill()

  const { dataDir } = server.options
  const whole = join(workbench.directory(), 'whole')
  cpSync(dataDir, whole, { recursive: true })
  const size = readFileSync(storeFile(server.options, '.log')).length
  t.ok(size > 2000, `${size} bytes of batches`)
  const again = async (what: string, damage: () => void): Promise<void> => {
    rmSync(dataDir, { recursive: true })
    cpSync(whole, dataDir, { recursive: true })
    damage()
    await server.restart()
    t.equal(await stateOf(server), expected, what)
    await server.kill()
  }
  for (const at of [60, size >> 1, random.below(size - TAIL_BYTES)])
    await again(`log, offset ${at}`, () => flip(storeFile(server.options, '.log'), at))
  t.match(server.log, /repaired backend db.*corrupt at offset/)
  await again('index', () => flip(storeFile(server.options, '.idx'), 100))
  t.match(server.log, /rebuilt a missing or corrupt index/)
  await again('a missing value file', () => rmSync(storeFile(server.options, '.val')))
  t.match(server.log, /set a damaged store aside/)
  await again('MANIFEST', () => flip(storeFile(server.options, 'MANIFEST-'), 20))
  t.match(server.log, /set a damaged store aside/)
  t.ok(existsSync(join(dataDir, 'member/store.broken')), 'the corrupt files are kept')
})

t.test('a member of a cluster catches up on the lost part of its store', async (t) => {
  const workbench = new Workbench(t)
  const flags = ['--backend-batch-limit=50', '--snapshot-count=150']
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 3, flags })
  const [first, second] = [cluster.member('m1'), cluster.member('m2')]
  await fill(first, seededRandom(SEED))
  await stateOf(second)
  await growJournal(second, second.dataDir, 2000 + TAIL_BYTES)
  await second.kill()
  flip(storeFile(second, '.log'), 2000)
  await second.start()
  t.match(second.log, /repaired backend db/)
  t.equal(await stateOf(second), await stateOf(first))
})

t.test(
  'exits at a corrupt value; without the beginning of the log it refuses to start, and changes nothing',
  async (t) => {
    const workbench = new Workbench(t)
    const server = await workbench.start('quorate', { flags: ['--snapshot-count=10'] })
    const client = new GrpcClient(server.endpoint)
    const random = seededRandom(SEED)
    // More than the 64 MB of a log segment.
    const noise = Buffer.from(random.bytes(1_400_000))
    for (let i = 0; i < 80; i++) await put(client, `k${i}`, i < 50 ? noise : Buffer.from('small'))

    const log = join(server.options.dataDir, 'member/wal')
    const [first, ...others] = readdirSync(log).filter((name) => name.endsWith('.wal'))
    t.ok(others.length > 0, 'there are several segments')
    // Until then, a start needs the first segment, and would fail for the lack of it.
    const secondIndex = Number.parseInt(others[0]!.split('-')[1]!, 16)
    await waitFor('a snapshot beyond the first segment', async () => {
      // Only a write starts a snapshot, and none does while a slow one is running.
      await put(client, 'last', Buffer.from('small'))
      const saved = server.log.matchAll(/saved snapshot.*"snapshot-index":(\d+)/g)
      return [...saved].some(([, at]) => Number(at) >= secondIndex)
    })
    client.close()
    const expected = await stateOf(server)
    await server.kill()
    rmSync(join(log, first!))
    const values = storeFile(server.options, '.val')
    flip(values, 1_000_000)
    // The check may end a slow start before it is ready.
    await server.restart().catch(() => undefined)
    t.equal((await server.exited).code, 1)
    t.match(server.log, /fatal error; shutting down.*corrupt record at offset/)
    for (let attempt = 0; attempt < 2; attempt++) {
      const refusal = await server.restart().then(
        () => 'started',
        (error: unknown) => String(error),
      )
      t.match(
        refusal,
        new RegExp(`${values}: corrupt record at offset \\d+; .*remove the member .* a copy or a snapshot only if`),
      )
    }
    flip(values, 1_000_000)
    await server.restart()
    t.equal(await stateOf(server), expected, 'the file as it was')
  },
)
