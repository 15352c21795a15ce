// Trials of a member that catches up under steady writes, over links that stay slow but outpace the writers.
//
//   snapshots   a new member needs one snapshot, and one that returns needs none unless a flag bounds its lag
//   catch-up    the member serves in bounded time
//
// Neither is judged if a quota or a limit refuses the writers.

import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { Client, MAINTENANCE } from './client.ts'
import { type Link, bothWays, markLinks } from './faults.ts'
import { execute, put } from './kv.ts'
import type { Machine } from './machine.ts'
import type { Operator } from './operator.ts'
import { loseDisk } from './runbooks/members.ts'

/** Data that the member misses; several times what a leader keeps in memory. */
const MISSED_VALUES = 20
const MISSED_VALUE_BYTES = 50_000
/** Time that the whole store takes on the link. Most catch-ups then meet a purge of segments. */
const TRANSFER_MS = 25_000
/** With writers at half of the link's rate, a catch-up takes two transfers. The rest is for the operator. */
const CATCH_UP_MS = 4 * TRANSFER_MS
const WRITER_BYTES_PER_MS_MAX = 20
/** A member whose disk is tight keeps no segments for others. */
const DISK_BYTES = 2 ** 30
const SNAPSHOTS = /^log: receiving database snapshot/

/** Resolves with false if a quota or a limit has refused the writes, so that the trial has shown little. */
export async function catchUpSlowly(op: Operator, victim: Machine, how: 'new' | 'returning'): Promise<boolean> {
  const { world } = op
  const { machines, network, random, scenario, timeline } = world
  const client = new Client(world, world.ledger.clock, 'steady writer')
  const others = op.voters.filter((each) => each !== victim)
  const state = { isWriting: true, isRefused: false }
  const write = async (key: string, sizeBytes: number): Promise<void> => {
    const outcome = await execute(world, client, random.pick(others), { steps: [put(world, `bulk/${key}`, sizeBytes)] })
    state.isRefused ||= typeof outcome === 'string' && /space exceeded|no memory|limit "/.test(outcome)
  }
  for (const disk of machines.flatMap(({ disks }) => disks.all)) disk.capacityBytes = DISK_BYTES
  await timeline.sleep(6000)

  const snapshotsBefore = world.countOf(SNAPSHOTS)
  if (how === 'returning') await victim.stop()
  for (let i = 0; i < MISSED_VALUES; i++) await write(`missed/${i}`, MISSED_VALUE_BYTES)
  if (how === 'returning') await timeline.sleep(random.pick([0, 35_000]))
  const { leader } = world
  if (leader !== undefined && random.chance(30)) {
    const targetId = random.pick(others).process!.server.memberId!
    await client.call(leader, MAINTENANCE.moveLeader, messageOf(etcdserverpb.MoveLeaderRequest, { targetId }))
  }

  const status = await client.call(others[0]!, MAINTENANCE.status, new etcdserverpb.StatusRequest())
  const storeBytes = Math.max(MISSED_VALUES * MISSED_VALUE_BYTES, typeof status === 'string' ? 0 : status.dbSize)
  const usualBytesPerMs = network.narrowBytesPerMs
  network.narrowBytesPerMs = storeBytes / TRANSFER_MS
  const endSlowness = markLinks(world, network.narrow, bothWays(others.map((other): Link => [other, victim])))
  const writerBytesPerMs = Math.min(WRITER_BYTES_PER_MS_MAX, random.pick([0.3, 0.5]) * network.narrowBytesPerMs)
  const valueBytes = random.pick([5000, 20_000])
  const writing = (async () => {
    while (state.isWriting)
      await Promise.all([write('steady', valueBytes), client.sleep(valueBytes / writerBytesPerMs)])
  })()

  const hasLagLimit = scenario.flags.some((flag) => flag.startsWith('--snapshot-catchup-entries'))
  const snapshotsMax = how === 'new' || hasLagLimit ? 1 : 0
  const endMs = timeline.nowMs + CATCH_UP_MS
  const judge = async (): Promise<void> => {
    for (; state.isWriting; await timeline.sleep(500)) {
      const snapshots = world.countOf(SNAPSHOTS) - snapshotsBefore
      if (snapshots > snapshotsMax) return world.violate('snapshots', `the ${how} ${victim.name} gets ${snapshots}`)
      if (timeline.nowMs > endMs) return world.violate('catch-up', `the operator still waits for ${op.task}`)
    }
  }
  void judge()
  world.expectRecovery(op)
  if (how === 'new') await loseDisk(op, victim)
  else victim.start()
  // Ends with a write that the member has applied.
  await op.repair()
  state.isWriting = false
  await writing
  endSlowness()
  network.narrowBytesPerMs = usualBytesPerMs
  return !state.isRefused
}
