// Flips one bit in each kind of file of one member of three while clients write, and replaces its data by an old copy:
// each time the cluster must have three equal members again, and all acknowledged writes.
// test/sim/self-healing.test.ts has the scenarios that need neither exit codes nor LevelDB's files.
import { cpSync, existsSync, readFileSync, readdirSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import type { ClusterMember } from '../support/cluster.ts'
import { openStoreIn } from '../support/disk-store.ts'
import { insist } from '../support/elections.ts'
import { Ledger } from '../support/ledger.ts'
import type { MemberListResponse, PutResponse } from '../support/messages.ts'
import { delay, waitFor } from '../support/wait.ts'
import { Workbench } from '../support/workbench.ts'
import { EMPTY_BYTES } from '#src/base/index.ts'
import type { BackendRow } from '#src/env/index.ts'
import { changedOf, foreignInMember, plant } from '#support/storage/foreign-files.ts'
import { directoriesIn } from '#support/server/import.ts'
import { nodeFileSystem } from '#src/host/index.ts'

t.setTimeout(0)

/** Small logs in memory: a member that is away for long gets a snapshot, and its log starts there. */
const FLAGS = ['--snapshot-count=100', '--snapshot-catchup-entries=50', '--max-snapshots=1', '--backend-batch-limit=50']
/** More than `--snapshot-count` and `--snapshot-catchup-entries`. */
const WRITES = 120
const BURST_WRITERS = 40
const PUT_TIMEOUT_MS = 5000
/** A write that shares its round with no other is the dearest, and most of the time the test waits for a rebuild. */
const STEADY_PAUSE_MS = 400

const filesOf = ({ dataDir }: ClusterMember, directory: string, pattern: RegExp): string[] =>
  readdirSync(join(dataDir, 'member', directory))
    .filter((name) => pattern.test(name))
    .map((name) => join(dataDir, 'member', directory, name))

const storeFiles = (member: ClusterMember, pattern: RegExp): string[] =>
  ['store', 'store.next']
    .filter((directory) => existsSync(join(member.dataDir, 'member', directory)))
    .flatMap((directory) => filesOf(member, directory, pattern))

const flip = (path: string | undefined, where: (bytes: Buffer) => number): void => {
  if (path === undefined) throw new Error('no such file')
  const bytes = readFileSync(path)
  const at = where(bytes)
  bytes[at]! ^= 1
  // Leaves the rest in place, which in a log is up to 64 MB.
  writeFileSync(path, bytes.subarray(0, at + 1), { flag: 'r+' })
}

/** A log is preallocated: most of its 64 MB are zeros. */
const ZEROS = Buffer.alloc(64 * 1024)

/** Position after the last byte that is not zero. */
const endOf = (bytes: Buffer): number => {
  let end = bytes.length
  while (end >= ZEROS.length && ZEROS.compare(bytes, end - ZEROS.length, end) === 0) end -= ZEROS.length
  while (end > 0 && bytes[end - 1] === 0) end--
  return end
}

/** Not a zero: that could be unused padding between records. */
const middle = (bytes: Buffer): number => {
  const half = Math.floor(endOf(bytes) / 2)
  return half + bytes.subarray(half).findIndex((byte) => byte !== 0)
}

const DAMAGE: Readonly<Record<string, (member: ClusterMember) => void | Promise<void>>> = {
  'the log, in the middle': (member) => flip(filesOf(member, 'wal', /-\w{16}\.wal$/).at(-1), middle),
  'the log of the store': async (member) => {
    const journal = (): string | undefined => storeFiles(member, /\.log$/).find((path) => readFileSync(path).length > 0)
    // A snapshot may have emptied it just before the kill.
    while (journal() === undefined) {
      await member.start()
      await member.client.call('Maintenance/Hash')
      await member.kill()
    }
    flip(journal(), (bytes) => endOf(bytes) - 9)
  },
  'a table of the store': async (member) => {
    // A store that came with a snapshot has no table until it is opened again.
    if (storeFiles(member, /\.ldb$/).length === 0)
      await (await openStoreIn(dirname(storeFiles(member, /^CURRENT$/)[0]!), { syncWrites: true })).close()
    flip(storeFiles(member, /\.ldb$/).at(-1), middle)
  },
  'an index of the store': (member) => flip(storeFiles(member, /\.idx$/).at(-1), middle),
  'a snapshot': (member) => flip(filesOf(member, 'snap', /-\w{16}\.snap$/).at(-1), middle),
  'the MANIFEST of the store': (member) => flip(storeFiles(member, /^MANIFEST/).at(-1), middle),
  'the log, at its end': (member) => flip(filesOf(member, 'wal', /-\w{16}\.wal$/).at(-1), (bytes) => endOf(bytes) - 2),
}

const votersOf = async ({ client }: ClusterMember): Promise<string[]> => {
  const { members } = await client.call<MemberListResponse>('Cluster/MemberList')
  return members.flatMap(({ ID, isLearner }) => (isLearner ? [] : [ID])).sort()
}

const recordOf = ({ dataDir }: ClusterMember): string => join(dataDir, 'member/rebuild.json')

const isOver = (member: ClusterMember): boolean =>
  !existsSync(recordOf(member)) || readFileSync(recordOf(member), 'utf8').includes('"done"')

/** Makes the last rebuild look days old. */
const forget = (member: ClusterMember): void => {
  const path = recordOf(member)
  if (!existsSync(path)) return
  writeFileSync(path, readFileSync(path, 'utf8').replace(/"beganMs": \d+/, '"beganMs": 1'))
}

/** Returns the voters according to `by`, once there are three again. */
const healed = (by: ClusterMember): Promise<string[]> =>
  waitFor('three voters', async () => {
    const voters = await votersOf(by)
    return voters.length === 3 && voters
  })

const termOf = async (member: ClusterMember): Promise<string> =>
  (await waitFor(`the status of ${member.name}`, () => member.status())).raftTerm

/**
 * Starts the member with its data from before `pass`, so that it misses entries that it has acknowledged since, and
 * resolves when it has exited. Only the leader that got the acknowledgements knows of the loss. After an election the
 * member just catches up, and the scene is played again.
 */
const comeBackWithOldCopy = async (member: ClusterMember, pass: () => Promise<void>): Promise<void> => {
  const copy = `${member.dataDir}.old`
  const read = { key: Buffer.from('any') }
  while (member.running) {
    await member.terminate()
    cpSync(member.dataDir, copy, { recursive: true })
    await member.start()
    const term = await termOf(member)
    await pass()
    // The other two are a quorum. Only this linearizable read shows that the member has the entries too.
    await insist(member, 'KV/Range', read)
    await member.kill()
    member.wipe()
    renameSync(copy, member.dataDir)
    member.launch()
    const hasCaughtUp = async (): Promise<boolean> =>
      member.isReady && (await member.client.attempt('KV/Range', read, { timeoutMs: 1000 })).ok
    await waitFor('an exit', async () => (await hasCaughtUp()) || !member.running)
    if (member.running && (await termOf(member)) === term) throw new Error('the leader has not noticed the loss')
  }
}

t.test('heals a flipped bit in each kind of file of a member, and an old copy of its disk', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 3, flags: FLAGS })
  const [first, second, third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  const foreign = foreignInMember(directoriesIn(join(third.dataDir, 'member')))
  await plant(nodeFileSystem(), foreign)
  const ledger = new Ledger({ valueBytes: 500, timeoutMs: PUT_TIMEOUT_MS, pauseMs: 100 })
  const startWriter = () => workbench.own(ledger.startWriting([first, second]))
  // One writer continues throughout. The others would only use up the processor while the test waits for a member.
  let sent = 0
  const writer = workbench.own(
    ledger.startWritingWith(async ({ key, value }) => {
      await delay(STEADY_PAUSE_MS)
      const { client } = sent++ % 2 === 0 ? first : second
      const put = { key: Buffer.from(key), value: Buffer.from(value) }
      const outcome = await client.attempt<PutResponse>('KV/Put', put, { timeoutMs: PUT_TIMEOUT_MS })
      return outcome.ok ? Number(outcome.value.header.revision) : undefined
    }),
  )
  const underLoad = async (work: () => Promise<void>): Promise<void> => {
    const others = Array.from({ length: BURST_WRITERS }, startWriter)
    await work()
    await Promise.all(others.map((other) => other.close()))
  }
  for (const [what, damage] of Object.entries(DAMAGE)) {
    const startedMs = Date.now()
    await underLoad(async () => {
      await ledger.progress(WRITES)
      await third.kill()
      await ledger.progress(WRITES)
    })
    await damage(third)
    await third.start()
    await healed(first)
    await waitFor('the end of the rebuilding', () => isOver(third))
    const rebuilt = /rebuilding this member/.test(third.log)
    t.comment(`note: ${what}: ${rebuilt ? 'rebuilt' : 'repaired'} in ${Date.now() - startedMs} ms`)
    forget(third)
  }
  // Twice in a row: with such a log a member must not vote, however recent its last rebuild was.
  for (const _ of [1, 2]) {
    await comeBackWithOldCopy(third, () => underLoad(() => ledger.progress(WRITES)))
    t.equal((await third.exited).code, 1, 'a supervisor starts it again')
    t.match(third.log, /entries were lost/)
    await third.start()
    t.match(third.log, /rebuilding this member/)
    await healed(first)
    await waitFor('the end of the rebuilding', () => isOver(third))
  }
  await writer.close()
  const hashes = await cluster.hashes()
  t.equal(new Set(hashes.map(({ hash }) => hash)).size, 1)
  t.same(await ledger.lostOn(third), [])
  t.same(await changedOf(nodeFileSystem(), foreign), [])
})

/** Replaces a value that every member has by another one, with correct checksums. */
const exchange = async ({ dataDir }: ClusterMember, value: string, other: string): Promise<void> => {
  const directory = ['store', 'store.next'].find((name) => existsSync(join(dataDir, 'member', name)))!
  const backend = await openStoreIn(join(dataDir, 'member', directory), { syncWrites: true })
  const rows: BackendRow[] = []
  for await (const slice of backend.scan('key', EMPTY_BYTES, undefined)) {
    for (const row of slice) {
      const changed = Buffer.from(row.value)
      const at = changed.indexOf(value)
      if (at < 0) continue
      changed.write(other, at)
      rows.push({ bucket: 'key', key: Buffer.from(row.key), value: changed })
    }
  }
  await backend.write(rows)
  await backend.close()
  if (rows.length === 0) throw new Error(`${value} is not in the store`)
}

t.test(
  'a member whose data differs from all others rebuilds itself without an alarm, as follower and as leader',
  async (t) => {
    const workbench = new Workbench(t)
    const cluster = await workbench.startCluster({ kind: 'quorate', size: 3, flags: FLAGS })
    const [first, second, third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
    await insist(first, 'KV/Put', { key: Buffer.from('a'), value: Buffer.from('right value') })
    await cluster.hashes()
    // Only the first member compares, and only while it leads.
    for (const odd of [third, first]) {
      const others = cluster.members.filter((member) => member !== odd)
      // Asked now: if an election makes it the leader, it exits soon after its start.
      const targetID = await first.id()
      await odd.terminate()
      await exchange(odd, 'right value', 'wrong value')
      await odd.start({ extra: odd === first ? ['--corrupt-check-time=1s'] : [] })
      if (odd === third) {
        await first.terminate()
        await first.start({ extra: ['--corrupt-check-time=1s'] })
      }
      while (odd.running) {
        const moves = others.map(({ client }) =>
          client.attempt('Maintenance/MoveLeader', { targetID }, { timeoutMs: 2000 }),
        )
        await Promise.all([...moves, delay(100)])
      }
      t.equal((await odd.exited).code, 1, 'a supervisor starts it again')
      t.match(odd.log, /the next start rebuilds it/)
      await odd.start()
      await healed(others[0]!)
      t.equal(new Set((await cluster.hashes()).map(({ hash }) => hash)).size, 1)
    }
    const { alarms } = await insist<{ alarms: object[] }>(second, 'Maintenance/Alarm', { action: 'GET' })
    t.same(alarms, [])
  },
)
