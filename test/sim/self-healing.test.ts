// A member with a corrupt log, or an old copy of its disk, rebuilds itself from the others, but only when that is safe.
//
// Runs: computing
import assert from 'node:assert/strict'
import { KV } from './server/client.ts'
import { DATA_DIR, type Disks, USUAL_WAL_DIR } from './server/disks.ts'
import type { Machine } from './server/machine.ts'
import { restoreMember, saveSnapshot } from './server/slips.ts'
import { type Script, type Stage, type Three, playAll, putOf } from './server/stage.ts'

const FLAGS = ['--snapshot-count=100', '--snapshot-catchup-entries=50', '--max-snapshots=1', '--backend-batch-limit=50']
const RECORD = `${DATA_DIR}/member/rebuild.json`
const CORRUPT = /failed to read WAL, cannot be repaired/

/** Kills the member, and flips a bit in the middle of its log. Returns a function that flips it back. */
async function damage(machine: Machine): Promise<() => void> {
  machine.kill()
  const { log } = machine.disks
  const segments = (await log.list(USUAL_WAL_DIR)).filter((name) => name.endsWith('.wal')).sort()
  const segment = (): Uint8Array => log.content(`${USUAL_WAL_DIR}/${segments.at(-1)}`)
  const half = segment().findLastIndex((byte) => byte !== 0) / 2
  // A zero could be unused padding between records.
  const at = segment().findIndex((byte, i) => i >= half && byte !== 0)
  const flip = (): void => void (segment()[at]! ^= 1)
  flip()
  return flip
}

/** Starts the member, which must exit without serving. */
async function refuses(stage: Stage, machine: Machine, cause: RegExp, flags = machine.flags): Promise<void> {
  machine.hasServed = false
  machine.startOnce(flags)
  await stage.exit(machine)
  assert.match(machine.log, cause)
  assert.equal(machine.hasServed, false)
}

const rebuilt = (stage: Stage, { disks }: Machine): Promise<void> =>
  stage.until('the end of the rebuilding', () => Buffer.from(disks.data.content(RECORD)).includes('"done"'))

/** Leaves the member stopped, with a copy of its disk that misses the last three of four acknowledged keys. */
async function loseEntries(stage: Stage, machine: Machine, by: Machine): Promise<void> {
  await stage.put(by, 'k/a')
  await machine.stop()
  const copy = await machine.disks.copy()
  await stage.serve(machine)
  for (const key of ['k/b', 'k/c', 'k/d']) await stage.put(by, key)
  machine.kill()
  machine.disks = copy
}

const COPY = /looks like a copy.*restore a snapshot.*add the other members to --initial-cluster/

/** Each leaves a member stopped, and returns a copy of its disks that would heal itself. */
const COPIES = {
  old: async (stage, machine) => {
    const disks = await machine.disks.copy()
    await stage.put(machine, 'later')
    await machine.stop()
    return disks
  },
  corrupt: async (_, machine) => {
    const repair = await damage(machine)
    return machine.disks.copy().finally(repair)
  },
  'about to heal': async (stage, machine) => {
    await loseEntries(
      stage,
      machine,
      stage.world.machines.find(({ ledTerm }) => ledTerm > 0)!,
    )
    await refuses(stage, machine, /entries were lost/)
    return machine.disks.copy()
  },
  diverged: async (stage, machine) => {
    stage.world.machines.at(-1)!.divergedId = machine.process!.server.memberId
    await machine.stop()
    return machine.disks.copy()
  },
} satisfies Record<string, (stage: Stage, machine: Machine) => Promise<Disks>>

/** Returns a cluster whose first member leads, and a fourth machine with a copy of the third, which is stopped. */
async function withCopy(stage: Stage, kind: keyof typeof COPIES) {
  const all = [...(await stage.bootstrapOnce(3))].sort((a, b) => b.ledTerm - a.ledTerm) as Three
  await stage.put(all[2], 'a')
  const voters = await stage.voters(all[0])
  const copy = stage.newMachine()
  copy.disks = await COPIES[kind](stage, all[2])
  return { all, voters, copy }
}

const aloneAs = (name: string, { peerUrl }: Machine): string[] => [
  `--name=${name}`,
  `--initial-cluster=${name}=${peerUrl}`,
]

const copyStaysDown =
  (kind: keyof typeof COPIES, flagsOf = aloneAs): Script =>
  async (stage) => {
    const { all, voters, copy } = await withCopy(stage, kind)
    const [first, second, original] = all
    await refuses(stage, copy, COPY, [...flagsOf(original.name, copy), '--feature-gates=InitialCorruptCheck=true'])
    copy.cutPower(0)
    await refuses(stage, copy, COPY)
    assert.deepEqual(await stage.voters(first, all), voters)
    // No leader could now tell the copy that it must not vote.
    first.kill()
    await refuses(stage, copy, COPY)
    await stage.serve(first)
    await stage.serve(original)

    copy.wipe()
    await restoreMember(stage, copy, await saveSnapshot(stage, second), 'staging', [copy])
    await stage.serve(copy, stage.flags('new', [copy]))
    assert.equal(await stage.count(copy, 'a'), 1)
    await stage.voters(first, all)
  }

const SCRIPTS: Record<string, Script> = {
  'an old copy of a disk with its own member list stays down': copyStaysDown('old'),
  'so does a corrupt copy': copyStaysDown('corrupt'),
  'so does a diverged copy': copyStaysDown('diverged'),
  'so does a copy of a member that was about to heal': copyStaysDown('about to heal'),
  'so does a renamed copy that lists strangers': copyStaysDown('old', (_, { peerUrl }) => [
    '--name=s1',
    `--initial-cluster=s1=${peerUrl},s2=http://10.0.0.9:2380`,
  ]),

  'a moved member that was taken for a copy heals once it lists the others': async (stage) => {
    const { all, voters, copy } = await withCopy(stage, 'old')
    const [first, second, { name }] = all
    const [named, list] = aloneAs(name, copy) as [string, string]
    await refuses(stage, copy, COPY, [named, list])
    await stage.serve(copy, [named, [list, ...[first, second].map((each) => `${each.name}=${each.peerUrl}`)].join()])
    assert.notDeepEqual(await stage.voters(first, all), voters)
    assert.equal(await stage.count(copy, 'later'), 1)
  },

  'a rebuild continues after an interruption in each stage, and is not repeated within a day': async (stage) => {
    const [first, , third] = (await stage.bootstrapOnce(3)) as Three
    await stage.put(first, 'a')
    await damage(third)
    for (const line of ['rebuilding this member', 'set old data aside', 'starting local member'])
      await stage.killAt(third, line)
    await stage.serve(third)
    const voters = await stage.voters(first)
    await stage.checkHashes()

    await rebuilt(stage, third)
    await damage(third)
    await refuses(stage, third, CORRUPT)
    assert.match(third.log, /this member was rebuilt not long ago/)
    assert.deepEqual(await stage.voters(first), voters)
  },

  'without a quorum of others, or with --quorate-self-healing=false, a corrupt member stays down': async (stage) => {
    const [first, second, third] = (await stage.bootstrapOnce(3)) as Three
    await stage.put(first, 'a')
    const voters = await stage.voters(first)
    const repairs = [await damage(third)]
    await refuses(stage, third, CORRUPT, [...third.flags, '--quorate-self-healing=false'])
    assert.doesNotMatch(third.log, /rebuil/)

    repairs.push(await damage(second))
    await Promise.all([second, third].map((machine) => refuses(stage, machine, CORRUPT, stage.flags('new'))))
    assert.match(third.log, /this member cannot be rebuilt from the others now/)
    for (const repair of repairs) repair()
    await Promise.all([second, third].map((machine) => stage.serve(machine)))
    assert.deepEqual(await stage.voters(first), voters)
    await stage.checkHashes()
  },

  'a member that lost entries does not vote before it is rebuilt': async (stage) => {
    const [first, second, third] = (await stage.bootstrapOnce(3)) as Three
    await loseEntries(stage, third, first)
    const before = await third.disks.copy()
    await refuses(stage, third, /entries were lost/)

    second.kill()
    await refuses(stage, third, /misses entries that it had acknowledged, and cannot be rebuilt/)
    assert.equal(typeof (await stage.client.call(first, KV.put, putOf('e'), { patienceMs: 1000 })), 'string')
    await stage.serve(second)
    await stage.serve(third)
    await stage.voters(first)
    await rebuilt(stage, third)
    assert.match(third.metrics, /^quorate_member_rebuilds_total 1$/m)
    await stage.checkHashes()

    // A copy from before the rebuild is of another member.
    third.kill()
    third.disks = before
    await refuses(stage, third, /permanently removed from the cluster/)
    third.wipe()
    await refuses(stage, third, /has already been bootstrapped/)
  },

  'one of two members that lost entries gets them from the other': async (stage) => {
    const [first, second] = (await stage.bootstrapOnce(2)) as [Machine, Machine]
    const voters = await stage.voters(first)
    await loseEntries(stage, second, first)
    second.start()
    await stage.serving(second)
    assert.deepEqual(await stage.voters(first), voters)
    assert.equal(await stage.count(second, 'k/'), 4)
  },

  'the data of a member that lost entries can become a cluster of its own': async (stage) => {
    const [first, second, third] = (await stage.bootstrapOnce(3)) as Three
    await loseEntries(stage, third, first)
    await refuses(stage, third, /entries were lost/)
    for (const machine of [first, second]) machine.kill()
    await stage.serve(third, [...third.flags, '--force-new-cluster'])
    await third.stop()
    await stage.serve(third, stage.flags('new'))
    await stage.voters(third, [third])
  },
}

await playAll(SCRIPTS, ...FLAGS)
