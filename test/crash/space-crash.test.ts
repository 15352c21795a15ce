// Compaction, defragmentation and key rotation with a power cut or a full disk at each write. SEEDS sets the number of
// histories.
//
// Runs: computing
import t from 'tap'
import { seedsToRun } from '#support/base.ts'
import { type MachineOptions, SpaceMachine } from './space-machine.ts'

const FILE_BYTES = 48 * 1024
/** Free space for steps of about one chunk. */
const LOW_BYTES = 80 * 1024

t.setTimeout(0)

interface Scene extends Omit<MachineOptions, 'fileBytes'> {
  readonly freeBytes: number
}

async function filled(seed: number, scene: Scene): Promise<SpaceMachine> {
  const machine = await new SpaceMachine(seed, { ...scene, fileBytes: FILE_BYTES }).open()
  await machine.write(60, 150, 1400)
  machine.capacityBytes = (await machine.usedBytes()) + scene.freeBytes
  return machine
}

async function work(machine: SpaceMachine): Promise<void> {
  if (machine.keyring !== undefined) await machine.rotate()
  await machine.compact()
  await machine.defragment()
  if (machine.keyring !== undefined) await machine.dropOldKeys()
}

const mustBeFault = (error: unknown): void => {
  if (!/SimCrashed|ENOSPC/.test(String(error))) throw error
}

/** Returns true when the member has survived a failure of the work. */
async function interrupt(machine: SpaceMachine, fault: 'crashAt' | 'fullAt', at: number): Promise<boolean> {
  await machine.crash(fault === 'crashAt' ? { crashAt: at } : {})
  const beforeBytes = await machine.usedBytes()
  const run = async (): Promise<boolean> => {
    await machine.open()
    if (fault === 'fullAt') machine.fullAt = at
    await work(machine)
    return true
  }
  const isDone = await run().catch(mustBeFault)
  if (fault === 'crashAt') return false
  await machine.check()
  if (isDone === true || machine.hasFailed) return false
  machine.fullAt = Infinity
  // A failed commit ends a member.
  if (
    await machine.commit().then(
      () => false,
      () => true,
    )
  )
    return false
  if ((await machine.usedBytes()) > 1.8 * beforeBytes) throw new Error('the space was not given back')
  await machine.write(2, 150, 100)
  return true
}

async function recover(machine: SpaceMachine): Promise<void> {
  await machine.crash()
  await machine.open()
  await machine.check()
  await work(machine)
  if ((await machine.holds(machine.deleted)) > 0) throw new Error('a deleted value is left')
  if ((machine.keyring?.fingerprints.length ?? 1) > 1) throw new Error('the old data key is left')
  await machine.crash()
  await machine.open()
  await machine.check()
}

async function problemsOf(scene: Scene, faults: readonly ('crashAt' | 'fullAt')[], seeds = seedsToRun(1)) {
  const result = { problems: [] as string[], moments: 0, survived: 0 }
  for (const seed of seeds) {
    const healthy = await filled(seed, scene)
    await healthy.crash()
    await work(await healthy.open())
    for (const fault of faults) {
      for (let at = 1; at <= healthy.fs.operations && result.problems.length < 3; at++, result.moments++) {
        const machine = await filled(seed, scene)
        try {
          if (await interrupt(machine, fault, at)) result.survived++
          await recover(machine)
        } catch (error) {
          result.problems.push(`seed ${seed}, ${fault} ${at}: ${String(error)}`)
        }
      }
    }
  }
  return result
}

const SCENES: Readonly<Record<string, Scene>> = {
  'compaction and defragmentation': { freeBytes: Infinity },
  'compaction and defragmentation on a low disk': { freeBytes: LOW_BYTES },
  'key rotation': { freeBytes: Infinity, isSealed: true },
}

for (const [name, scene] of Object.entries(SCENES)) {
  t.test(name, async (t) => {
    const { problems, ...counts } = await problemsOf(scene, ['crashAt', 'fullAt'])
    t.same(problems, [], JSON.stringify(counts))
    t.ok(counts.survived > 0, 'writes continue after a failed defragmentation')
  })
}

t.test("where the catalogue's batches stay in the drive's cache, a full sync follows each", async (t) => {
  const scene = { freeBytes: LOW_BYTES, hasDriveCache: true }
  const { problems, moments } = await problemsOf({ ...scene, needsFullSync: true }, ['crashAt'])
  t.same(problems, [], `${moments} moments`)
  const machine = await filled(1, scene)
  await machine.crash()
  await t.rejects((await machine.open()).check(), /commit \d+ is lost/, 'without it a commit is lost')
})
