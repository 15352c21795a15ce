// Grants and revokes leases at random, and compares what a reader of the log knows with the member.

import assert from 'node:assert/strict'
import t from 'tap'
import { ScriptedMember } from '#support/backup/archive/member.ts'
import { forSeeds, hasFixedSeeds, type SeededRandom, seedsToRun } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { type LeaseId, leaseId } from '../../../base/index.ts'
import { memorySource } from '../../../storage/index.ts'
import { applyListing, type LeaseTtls } from '../lease-log.ts'
import { scanLog } from '../log-scan.ts'
import { LeasePoll } from './lease-poll.ts'
import type { LogWriter } from './log-writer.ts'

async function play(random: SeededRandom): Promise<void> {
  const [clock, member] = [new HandClock(), new ScriptedMember()]
  const call = [member.endpoint(true), { timeoutMs: 1000, signal: new AbortController().signal }] as const
  /** Leases in the current log, and those with which the next one would begin. */
  let logged = new Map<LeaseId, number>()
  let opening: LeaseTtls = new Map()
  let [lastId, listedMs] = [0n, 0]
  const log: Pick<LogWriter, 'note' | 'setLeases'> = {
    setLeases: (leases) => void (opening = leases),
    note: async (record) => {
      const [listing] = (await scanLog(memorySource('log', record))).listings
      assert.equal(listing!.previousMs, listedMs)
      applyListing(logged, listing!)
    },
  }
  const poll = new LeasePoll(clock, log as LogWriter, new Map())
  /** Leases that keys have named since the last call. */
  const named: LeaseId[] = []
  const grant = (): void => {
    const id = leaseId(++lastId)
    if (random.chance(70)) member.leases.set(id, 1 + random.below(100))
    if (random.chance(20)) return
    assert(poll.want(id))
    named.push(id)
  }
  const ask = async (method: 'list' | 'askNew'): Promise<void> => {
    await poll[method](...call)
    for (const id of named.splice(0)) {
      assert.equal(logged.get(id), member.leases.get(id))
      assert(!member.leases.has(id) || !poll.want(id), 'a known lease is wanted again')
    }
    if (member.calls.splice(0)[0] !== 'LeaseLeases' && method === 'askNew') return
    listedMs = clock.wallMs()
    assert.deepEqual([logged, opening], [member.leases, member.leases])
  }
  const beginTimeline = (): Promise<void> => {
    poll.restart()
    logged = new Map()
    listedMs = 0
    return ask('list')
  }
  // More than 100 new leases bring the next listing forward.
  const burstStep = random.below(100)
  await ask('list')
  for (let step = 0; step < 40; step++) {
    clock.skip(100)
    if (step === burstStep) Array.from({ length: 150 }, grant)
    await random.weighted<() => unknown>([
      [6, grant],
      [4, () => member.leases.delete(lastId - BigInt(random.below(4)))],
      [4, () => ask('askNew')],
      [2, () => ask('list')],
      [2, () => (logged = new Map(opening))],
      [1, beginTimeline],
    ])()
  }
}

t.test('the log has the TTL of each new lease, and all leases after a listing', () =>
  forSeeds(seedsToRun(hasFixedSeeds() ? 4 : 200), play),
)
