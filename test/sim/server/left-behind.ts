// Keeps reading and renewing at members that are left behind, while the others take writes to the key that is read.
//
// A leader that is cut off outlives the election of its successor by less than a second. The clients of workloads.ts
// hardly ever read there in that time: each soon waits for a write that this leader cannot commit. The callers here stay
// with their member, and do not wait for one call before the next. Among five voters, a leader keeps one follower.

import { leaseId } from '#src/base/index.ts'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { Client, LEASE } from './client.ts'
import { SYNC_MS } from './disks.ts'
import { type Link, bothWays, markLinks } from './faults.ts'
import { execute, get, put } from './kv.ts'
import { LONG_SECONDS, beginRenewal, grant, judgeRenewal } from './leases.ts'
import type { Machine } from './machine.ts'
import type { Operator } from './operator.ts'
import { isPair } from './runbooks/pair.ts'
import type { LeftBehind } from './scenario.ts'
import type { World } from './world.ts'

const KEY = 'k/probe'
/** A leader without a quorum steps down within two election timeouts. */
const STEP_DOWN_MS = 2000

/** Runs the scenes of the scenario, and repairs the cluster after each. */
export async function leaveBehind(op: Operator): Promise<void> {
  const { world } = op
  for (const name of world.scenario.leftBehind) {
    if (op.voters.length < 3 && !isPair(op)) return
    world.expectRecovery(op)
    op.task = `the readers at a ${name}`
    const settle = world.disturb()
    await play(op, name)
    settle()
    await op.repair()
  }
}

async function play({ world, voters }: Operator, name: LeftBehind): Promise<void> {
  const { random, timeline } = world
  const client = new Client(world, world.ledger.clock, 'loyal client')
  // This also logs in, which takes a quorum.
  const lease = await grant(world, client, random.pick(voters), LONG_SECONDS)
  const { leader } = world
  if (leader === undefined || lease === undefined) return
  const others = voters.filter((each) => each !== leader)
  const takeOne = (): Machine[] => others.splice(random.below(others.length), 1)
  const behind = name === 'lagging follower' ? takeOne() : [leader]
  if (name === 'lagging follower') others.push(leader)
  else if (voters.length >= 5) behind.push(...takeOne())
  world.note('fault', `readers at a ${name}: ${behind.map((each) => each.name).join(', ')}`)

  const renewal = messageOf(etcdserverpb.LeaseKeepAliveRequest, { id: leaseId(BigInt(lease.id)) })
  /** Highest term and revision of the writes that the others have acknowledged. */
  const written = { term: 0, revision: 0 }
  const write = async (to: Machine): Promise<void> => {
    const outcome = await execute(world, client, to, { steps: [put(world, KEY)] })
    if (typeof outcome === 'string') return
    written.term = Math.max(written.term, to.term)
    written.revision = Math.max(written.revision, outcome.revision)
  }
  const read = async (to: Machine): Promise<void> => {
    const { revision } = written
    // The holder of a lock checks it with a transaction that only compares.
    const check = { steps: [], compare: { key: KEY, modRevision: revision } }
    const outcome = await execute(world, client, to, random.chance(25) ? check : { steps: [get({ key: KEY })] })
    // The ledger would find this too, but only at the end of the run.
    if (typeof outcome !== 'string' && outcome.revision < revision)
      world.violate('stale read', `${to.name} reads at revision ${outcome.revision}, after the write of ${revision}`)
  }
  const ask = async (to: Machine): Promise<void> => {
    const kind = random.chance(75) ? 'read' : 'renewal'
    if (leader.ledTerm > 0 && leader.ledTerm < written.term)
      world.count(`${kind} ${to === leader ? 'at' : 'beside'} a deposed leader`)
    if (kind === 'read') return read(to)
    const begun = beginRenewal(world, lease)
    judgeRenewal(world, to, begun, await client.call(to, LEASE.leaseKeepAlive, renewal))
  }
  const calls: Promise<unknown>[] = []
  const call = async (forMs: number, gapMs: number): Promise<void> => {
    for (const endMs = timeline.nowMs + forMs; timeline.nowMs < endMs; await timeline.sleep(random.fraction() * gapMs))
      calls.push(write(random.pick(others)), ...behind.map(ask))
  }

  // The fault begins with requests for read indexes in flight.
  await call(5, 3)
  const links = others.flatMap((from) => behind.map((to): Link => [from, to]))
  if (name === 'lagging follower') await lag(world, behind[0]!, links, () => call(300, 60))
  else {
    const end = markLinks(world, world.network.cut, bothWays(links))
    const clocks = name === 'frozen leader' ? behind.map(({ process }) => process?.clock) : []
    for (const clock of clocks) clock?.hang()
    // With the witness in reach, the leader of a pair would serve on.
    if (voters.length === 2 && random.chance(70)) world.bucket.cut.add(leader.host)
    await call(STEP_DOWN_MS, 200)
    for (const clock of clocks) clock?.resume()
    world.bucket.cut.delete(leader.host)
    await call(100, 100)
    end()
  }
  await Promise.all(calls)
}

/** Delays the entries for a follower by a slow disk, and then its read indexes too, by deaf links. */
async function lag(world: World, { disks }: Machine, links: readonly Link[], call: () => Promise<void>): Promise<void> {
  disks.syncMs = 100
  await call()
  const end = markLinks(world, world.network.cut, links)
  await call()
  end()
  disks.syncMs = SYNC_MS
}
