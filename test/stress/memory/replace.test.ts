// Three members under a memory limit hold a store that is larger than the limit, replace a member under writes, and
// restart after SIGKILL. None runs out of memory.
//
//   QUORATE_MEMORY_FULL=1    512 MiB each and a store of 2 GB, which takes some minutes; default 256 MiB and 300 MB
import t from 'tap'
import { containing } from '#support/match.ts'
import { Cluster, type ClusterMember } from '../../support/cluster.ts'
import { MemoryGroup, anonymousBytes } from '../../support/memory-group.ts'
import { delay, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const MIB = 1024 * 1024
const IS_FULL = process.env['QUORATE_MEMORY_FULL'] === '1'
const LIMIT_BYTES = (IS_FULL ? 512 : 256) * MIB
const STORE_BYTES = IS_FULL ? 2e9 : 3e8
const VALUE = Buffer.alloc(IS_FULL ? 4096 : 32_768, 'value')
const KEYS = Math.ceil(STORE_BYTES / VALUE.length)
const PUTS_PER_TXN = (256 * 1024) / VALUE.length
const LOADERS = 8
/** Bytes a second during the replacement. */
const WRITE_RATE = 1e6
const WAIT_MS = IS_FULL ? 600_000 : 120_000

const keyOf = (i: number): Buffer => Buffer.from(`/registry/pods/namespace-${i % 100}/pod-${i}`)

/** Overwrites or creates the keys from `first` on. Repeats the request after an election or an overload. */
const write = (member: ClusterMember, first: number): Promise<unknown> => {
  const success = Array.from({ length: PUTS_PER_TXN }, (_, i) => ({
    request_put: { key: keyOf((first + i) % KEYS), value: VALUE },
  }))
  const attempt = async (): Promise<boolean> => {
    const outcome = await member.client.attempt('KV/Txn', { success })
    if (outcome.ok) return true
    if (member.running && /timed out|leader|too many requests|Deadline/.test(outcome.failure.details)) return false
    throw new Error(`${member.name}: ${outcome.failure.details}\n${member.log.slice(-2000)}`)
  }
  return waitFor('a write', attempt, { timeoutMs: WAIT_MS })
}

const holdersOf = async ({ clientUrl }: ClusterMember): Promise<string> => {
  const text = await (await fetch(`${clientUrl}/metrics`)).text()
  const used = [...text.matchAll(/^quorate_memory_used_bytes\{holder="(\w+)"\} (\S+)$/gm)]
  return used.map(([, holder, bytes]) => `${holder} ${Math.round(Number(bytes) / MIB)}`).join(', ')
}

await t.test('members with little memory hold a large store and replace one of them', async (t) => {
  const workbench = new Workbench()
  const groups: MemoryGroup[] = []
  t.teardown(async () => {
    await workbench.close()
    for (const group of groups) group.close()
  })
  const cluster = await Cluster.start({
    kind: 'quorate',
    size: 3,
    directory: workbench.directory(),
    flags: [
      '--quota-backend-bytes=8589934592',
      '--election-timeout=3000',
      '--strict-reconfig-check=false',
      // Without it, the member that restarts would catch up from the log.
      '--snapshot-catchup-entries=100',
    ],
    spawn: (path, args) => {
      groups.push(new MemoryGroup(LIMIT_BYTES))
      return workbench.spawn(...groups.at(-1)!.command(path, args))
    },
  })
  workbench.own(cluster)
  const peaks = new Map<string, number>()
  const watch = setInterval(() => {
    for (const { name, pid } of cluster.running) peaks.set(name, Math.max(peaks.get(name) ?? 0, anonymousBytes(pid)))
  }, 20)
  workbench.own({ close: () => clearInterval(watch) })
  const check = async (stage: string, members: readonly ClusterMember[]): Promise<void> => {
    for (const member of members) {
      const peak = peaks.get(member.name) ?? 0
      t.ok(member.running && peak < LIMIT_BYTES, `${stage}: ${member.name} peaked at ${Math.round(peak / MIB)} MiB`)
      t.comment(`${member.name} holds ${await holdersOf(member)}`)
    }
    peaks.clear()
  }

  const leader = await cluster.leader()
  t.comment(groups[0]!.isEnforced ? 'the limit is that of a cgroup' : 'no cgroup can be created: the limit is a flag')
  t.match(leader.log, containing(`"limit":"${LIMIT_BYTES / MIB}MiB"`), 'the member knows its limit')
  let next = 0
  const load = async (): Promise<void> => {
    while (next < KEYS) await write(leader, (next += PUTS_PER_TXN) - PUTS_PER_TXN)
  }
  await Promise.all(Array.from({ length: LOADERS }, load))
  // A follower may still be receiving a snapshot, and the removal below needs it for a quorum.
  for (const { name, client } of cluster.members) {
    const reads = async (): Promise<boolean> => (await client.attempt('KV/Range', { key: keyOf(0) })).ok
    await waitFor(`read at ${name}`, reads, { timeoutMs: WAIT_MS })
  }
  await check('load', cluster.members)

  const writer = { stops: false }
  const writing = (async () => {
    const txnBytes = PUTS_PER_TXN * VALUE.length
    while (!writer.stops)
      await Promise.all([write(leader, (next += PUTS_PER_TXN)), delay((1000 * txnBytes) / WRITE_RATE)])
  })()
  const [old, kept] = cluster.members.filter((member) => member !== leader) as [ClusterMember, ClusterMember]
  const replace = async (): Promise<ClusterMember> => {
    await leader.client.call('Cluster/MemberRemove', { ID: await old.id() })
    await old.close()
    old.wipe()
    const added = await cluster.add(leader, [leader, kept])
    added.launch()
    await added.ready(WAIT_MS)
    return added
  }
  const [added] = await Promise.all([replace().finally(() => (writer.stops = true)), writing])
  t.match(added.log, /applied snapshot/)
  await check('replacement', [leader, kept, added])

  // This member has a full index of its own when it needs a snapshot, and a log to replay.
  await kept.kill()
  // For 30 s after a transfer or a read of its log, the leader sends entries whatever the lag.
  const forgotten = delay(36_000)
  for (let bytes = 0; bytes < LIMIT_BYTES / 3; bytes += PUTS_PER_TXN * VALUE.length)
    await write(leader, (next += PUTS_PER_TXN))
  await forgotten
  kept.launch()
  await kept.ready(WAIT_MS)
  t.match(kept.log, /applied snapshot/)
  const hashes = await Promise.all(
    [leader, kept, added].map(async ({ client }) => {
      await client.call('KV/Range', { key: keyOf(0) })
      return (await client.call<{ hash: number }>('Maintenance/HashKV', {}, { timeoutMs: WAIT_MS })).hash
    }),
  )
  t.equal(new Set(hashes).size, 1, 'all members have the same store')
  await check('restart', [leader, kept, added])
})
