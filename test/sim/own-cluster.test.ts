// Members in the states auto and join stay with their cluster: they never bootstrap a second one, and never join a
// foreign one (docs/operating/autopilot.md, docs/operating/lost-majority.md).
//
// Runs: computing
import assert from 'node:assert/strict'
import { etcdserverpb } from '#src/proto/index.ts'
import { MAINTENANCE } from './server/client.ts'
import type { Machine } from './server/machine.ts'
import { type Script, type Stage, type Three, playAll } from './server/stage.ts'

const KEY = 'precious'
const REMEMBERS = /this member has seen cluster \w+, and never bootstraps another/

const token = (name: string): string => `--initial-cluster-token=${name}`

/** Resolves when the member logs `reason`. It must not serve. */
async function waits(stage: Stage, machine: Machine, reason: RegExp): Promise<void> {
  await stage.until(`${machine.name} to log ${reason}`, () => reason.test(machine.log) || machine.isServing)
  assert(!machine.isServing, `${machine.name} serves instead of waiting with ${reason}`)
}

const keepsToken =
  (state: string): Script =>
  async (stage) => {
    const [prod] = (await stage.bootstrapOnce(1, state)) as [Machine]
    await prod.stop()
    await stage.serve(prod, [...prod.flags, token('changed')])
    const newcomer = stage.newMachine()
    newcomer.startOnce([...stage.flags('auto'), token('staging')])
    await waits(stage, newcomer, /has the --initial-cluster-token "prod", not "staging"/)
    newcomer.kill()
    await stage.voters(prod, [prod])

    // The foreign cluster was not remembered, and is no obstacle at an address that no initial member has.
    const ownFirst = [...stage.flags('auto', [newcomer, prod]), '--quorate-expect=1']
    await stage.serve(newcomer, [...ownFirst, token('staging')])
    await stage.voters(newcomer, [newcomer])
    newcomer.wipe()
    await stage.serve(newcomer, ownFirst)
    assert.match(newcomer.log, /joined a running cluster/)
  }

const SCRIPTS: Record<string, Script> = {
  'the runbook for a lost majority restores the data of waiting members': async (stage) => {
    const [initial, best, other] = (await stage.bootstrapOnce(3, 'auto', '--quorate-expect=1')) as Three
    await stage.voters(initial)
    await stage.put(initial, KEY)
    assert.equal(await stage.count(best, KEY), 1)
    other.kill()
    initial.wipe()
    const status = () => stage.call(best, MAINTENANCE.status, new etcdserverpb.StatusRequest())
    await stage.until('the loss of the leader', async () => (await status()).leader === 0n)
    initial.startOnce()
    await waits(stage, initial, /there is a cluster without a leader/)

    await best.stop()
    await waits(stage, initial, REMEMBERS)
    initial.kill()
    initial.startOnce()
    await waits(stage, initial, REMEMBERS)

    const { flags } = best
    await stage.serve(best, [...flags, '--force-new-cluster'])
    await stage.serving(initial)
    await best.stop()
    await stage.serve(best, flags)
    await stage.serve(other)
    assert.match(other.log, /set the data of a removed member aside/)
    await stage.voters(best)
    for (const machine of stage.world.machines) assert.equal(await stage.count(machine, KEY), 1, machine.name)
  },

  'a cluster in the state auto keeps its token, and only members with it join': keepsToken('auto'),
  'a cluster in the state new keeps its token, and only members with it join': keepsToken('new'),

  'members in the state join wait for their volumes, and one without a disk rejoins': async (stage) => {
    const machines = await stage.bootstrapOnce(3, 'auto')
    const [first, second, last] = machines as Three
    await stage.put(first, KEY)
    const volumes = new Map([first, second].map((machine) => [machine, machine.disks]))
    for (const machine of machines) machine.wipe()
    for (const machine of machines) machine.startOnce(stage.flags('join'))
    for (const machine of machines)
      await waits(stage, machine, /state=join, which never bootstraps; check that the volumes/)
    for (const [machine, disks] of volumes) {
      machine.kill()
      machine.disks = disks
      machine.startOnce()
    }
    await stage.serving(last)
    assert.equal(await stage.count(last, KEY), 1)
  },
}

await playAll(SCRIPTS, token('prod'))
