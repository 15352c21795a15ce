// A member is away while space is short, and returns. The seed draws how it leaves, the sizes, and what interrupts it.
//
// The rule: while the data fits, its return causes no alarm, no exit and no refused write.

import assert from 'node:assert/strict'
import { seededRandom } from '#support/base.ts'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { KV, MAINTENANCE } from './client.ts'
import { type Link, bothWays, markLinks } from './faults.ts'
import type { Machine } from './machine.ts'
import { BASE_FLAGS } from './scenario.ts'
import { type Stage, play } from './stage.ts'

const MIB = 1024 * 1024
const DISK_BYTES = 8 * MIB
const UNIT_BYTES = DISK_BYTES / 32
const ALARMS = /raising alarm/
const SNAPSHOTS = /^log: (?:receiving|failed to save incoming) database snapshot/

class Absence {
  readonly stage: Stage
  readonly victim: Machine
  readonly others: readonly Machine[]
  readonly #valueBytes: number
  #return = (): void => undefined

  constructor(stage: Stage) {
    const { random, machines } = stage.world
    this.stage = stage
    this.victim = random.pick(machines)
    this.others = machines.filter((each) => each !== this.victim)
    this.#valueBytes = random.pick([5000, 20_000, 40_000])
  }

  async leave(): Promise<void> {
    const { victim, stage } = this
    const { world } = stage
    const how = world.random.pick(['stop', 'kill', 'partition', 'pause'] as const)
    const { clock } = victim.process!
    // All members have then measured their disks.
    await world.timeline.sleep(6000)
    world.note(victim.name, `leaves by a ${how}`)
    if (how === 'partition') {
      this.#return = markLinks(world, world.network.cut, bothWays(this.others.map((other): Link => [other, victim])))
    } else if (how === 'pause') {
      clock.hang()
      this.#return = () => clock.resume()
    } else {
      if (how === 'kill') victim.kill()
      await victim.stop()
      this.#return = () => victim.start()
    }
    await world.timeline.sleep(3000)
    await stage.put(this.others[0]!, 'k/left')
  }

  /** Adds about `bytes` of new keys, and resolves with the first refusal. */
  async write(bytes: number, to = this.others[0]!): Promise<string | undefined> {
    const { client, world } = this.stage
    const put = (): Promise<string | etcdserverpb.PutResponse> => {
      const [key, value] = [Buffer.from(`k/${world.nextId()}`), Buffer.alloc(this.#valueBytes, 1)]
      return client.call(to, KV.put, messageOf(etcdserverpb.PutRequest, { key, value }))
    }
    const count = Math.ceil(Math.min(bytes, 80_000) / this.#valueBytes)
    for (let left = bytes; left > 0; left -= count * this.#valueBytes) {
      const refusal = (await Promise.all(Array.from({ length: count }, put))).find((each) => typeof each === 'string')
      if (refusal !== undefined) return refusal
    }
    return undefined
  }

  async mustWrite(bytes: number, to?: Machine): Promise<void> {
    assert.equal(await this.write(bytes, to), undefined)
  }

  /** Deletes all keys, compacts, defragments and disarms, at the members that are there. */
  async cleanUp(): Promise<void> {
    const [{ client }, to] = [this.stage, this.others[0]!]
    const all = { key: Buffer.from('k/'), rangeEnd: Buffer.from('k0') }
    const deleted = await client.call(to, KV.deleteRange, messageOf(etcdserverpb.DeleteRangeRequest, all))
    assert(typeof deleted === 'object')
    const { revision } = deleted.header!
    await client.call(to, KV.compact, messageOf(etcdserverpb.CompactionRequest, { revision, physical: true }))
    for (const other of this.others) {
      await this.stage.count(other, 'k/')
      await client.call(other, MAINTENANCE.defragment, new etcdserverpb.DefragmentRequest())
    }
    const listed = await client.call(to, MAINTENANCE.alarm, new etcdserverpb.AlarmRequest())
    assert(typeof listed === 'object')
    for (const { memberId, alarm } of listed.alarms)
      await client.call(to, MAINTENANCE.alarm, messageOf(etcdserverpb.AlarmRequest, { action: 2, memberId, alarm }))
  }

  /** Lets the member return, and checks the rule. `meanwhile` runs while it catches up. */
  async end(meanwhile?: () => Promise<void>): Promise<void> {
    const { victim, stage, others } = this
    const { world } = stage
    const { random, timeline } = world
    if (random.chance(30)) {
      const leader = others.find(({ ledTerm }) => ledTerm > 0)!
      const targetId = others.find((each) => each !== leader)!.process!.server.memberId!
      await stage.client.call(leader, MAINTENANCE.moveLeader, messageOf(etcdserverpb.MoveLeaderRequest, { targetId }))
    }
    const alarms = world.countOf(ALARMS)
    const check = (): void => {
      assert.equal(world.countOf(/^exit/), 0, `a member exits: ${victim.exits.join()}`)
      assert.equal(world.countOf(ALARMS), alarms, 'the returning member raises an alarm')
    }
    victim.disks.syncMs = random.pick([2, 2, 30])
    this.#return()
    if (random.chance(30)) {
      await timeline.sleep(random.below(1500))
      victim.cutPower(100)
    }
    await meanwhile?.().finally(check)
    const keys = await stage.count(others[0]!, 'k/')
    assert.equal(await stage.count(victim, 'k/').finally(check), keys)
    await this.mustWrite(1, victim)
    await timeline.sleep(3000)
    await this.mustWrite(1, victim)
    check()
  }
}

function enlarge(...machines: readonly Machine[]): void {
  for (const disk of machines.flatMap(({ disks }) => disks.all)) disk.capacityBytes = 1024 * MIB
}

const roomOf = ({ metrics }: Machine): number =>
  Math.min(...[...metrics.matchAll(/^quorate_disk_room_bytes\S* (\S+)/gm)].map(([, bytes]) => Number(bytes)))

export const ABSENCES = {
  'the missed data fits only once': async (absence) => {
    enlarge(...absence.others)
    await absence.leave()
    await absence.mustWrite(absence.stage.world.random.pick([6, 6.5]) * MIB)
    await absence.end()
  },

  'the missed history fits only with its compactions': async (absence) => {
    enlarge(...absence.others)
    absence.victim.disks.data.fill(2 * MIB)
    await absence.leave()
    for (let i = 0; i < 4; i++) {
      await absence.mustWrite(1.5 * MIB)
      await absence.cleanUp()
    }
    await absence.end()
  },

  'the missed data does not fit until the disk is enlarged': async (absence) => {
    const { stage, victim } = absence
    enlarge(...absence.others)
    victim.disks.data.fill(MIB)
    await absence.leave()
    await absence.mustWrite(4 * MIB)
    await absence.end(async () => {
      for (let start = 0; start < 2; start++) {
        await stage.until('a report of the lack of space', () => victim.lacksSpace)
        await absence.mustWrite(1)
        victim.kill()
        victim.lacksSpace = false
      }
      await stage.world.timeline.sleep(5000)
      victim.disks.data.unfill()
    })
  },

  'all disks are nearly full': async (absence) => {
    const { machines, random, timeline } = absence.stage.world
    const missedBytes = 400_000
    const roomBytes = missedBytes + random.pick([1.5, 2, 4]) * UNIT_BYTES
    await absence.mustWrite(2 * MIB)
    // A disk that turns tight frees its old segments.
    for (let round = 0; round < 3; round++) {
      await timeline.sleep(6000)
      for (const machine of machines) {
        const { log } = machine.disks
        log.fill(Math.max(0, log.freeBytes - Math.max(0, roomOf(machine) - roomBytes)))
      }
      await absence.mustWrite(1)
    }
    await absence.leave()
    await absence.mustWrite(missedBytes)
    await timeline.sleep(random.pick([2000, 35_000]))
    await absence.end()
    assert.equal(absence.stage.world.countOf(SNAPSHOTS), 0, 'a short absence needs a snapshot')
  },

  'the quota is reached and freed': async (absence) => {
    enlarge(...absence.stage.world.machines)
    await absence.mustWrite(absence.stage.world.random.pick([1, 0.8 * MIB]))
    await absence.leave()
    assert.match((await absence.write(2 * MIB)) ?? '', /space exceeded/)
    await absence.cleanUp()
    await absence.end()
    assert.match((await absence.write(2 * MIB, absence.victim)) ?? '', /space exceeded/, 'the quota holds again')
  },
} satisfies Record<string, (absence: Absence) => Promise<void>>

/** Resolves with the failures of one run. */
export function playAbsence(name: keyof typeof ABSENCES, seed: number): Promise<readonly string[]> {
  const random = seededRandom(seed)
  const flags = [
    ...BASE_FLAGS,
    ...(name.includes('quota') ? [`--quota-backend-bytes=${MIB}`] : []),
    ...['--quorate-encryption-keys=/etc/keys', '--quorate-auto-disarm'].filter(() => random.chance(25)),
  ]
  const script = async (stage: Stage): Promise<void> => {
    await stage.bootstrap(3)
    await ABSENCES[name](new Absence(stage))
  }
  const log = random.pick(['usual', 'usual', 'own disk'] as const)
  return play(script, { flags, log, diskBytes: DISK_BYTES, roundTripMs: random.pick([0, 0, 200]) }, seed)
}
