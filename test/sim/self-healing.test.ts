// A member with a corrupt log, or an old copy of its disk, rebuilds itself from the others, but only when that is safe.
//
// Runs: computing
import assert from 'node:assert/strict'
import { KV } from './server/client.js'
import { DATA_DIR, USUAL_WAL_DIR } from './server/disks.js'
import type { Machine } from './server/machine.js'
import { type Script, type Stage, type Three, playAll, putOf } from './server/stage.js'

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

const SCRIPTS: Record<string, Script> = {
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
