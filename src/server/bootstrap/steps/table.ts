// The table of start-up steps, and what follows from a row. ../run.ts runs the steps, and ../../forecast.ts predicts
// them. A new kind of step needs its type and its rule in ../plan.ts, and one row.

import { type StartSettings, type StartStep, type Step, type StepResults, plannedStep } from '../plan.ts'
import type { DirectorySurvey } from '../survey.ts'
import { CLUSTER_STEPS } from './cluster.ts'
import { DISK_STEPS, diskContext } from './disk.ts'
import { OPEN_STEP } from './open.ts'
import type { NeededBytes, Outcome, RunContext, SpaceContext, StepOf, StepRow } from './row.ts'

const STEPS: { readonly [Kind in Step['kind']]: StepRow<StepOf<Kind>> } = {
  ...DISK_STEPS,
  ...CLUSTER_STEPS,
  open: OPEN_STEP,
}

export const rowOf = <Kind extends Step['kind']>({ kind }: { readonly kind: Kind }): StepRow<StepOf<Kind>> =>
  STEPS[kind]

/** Returns the step that the plan chooses, or first the creation of the keyring if that step needs one. */
export function nextStep(settings: StartSettings, survey: DirectorySurvey, results: StepResults): StartStep {
  const step = plannedStep(settings, survey, results)
  // The keyring comes as late as possible, so that a start which is refused or waits leaves a plain member plain.
  const lacksKeyring = settings.hasKeys && survey.keyring === 'missing'
  return lacksKeyring && step.kind !== 'refuse' && writesEncryptedData(settings, step)
    ? { kind: 'create keyring' }
    : step
}

/** Tells whether a step writes data that must be encrypted, if the member has encryption keys. */
export function writesEncryptedData({ restores }: StartSettings, step: Step): boolean {
  const { writesData } = rowOf(step)
  return writesData === 'if it restores' ? restores : writesData
}

/** Runs a step for which the disk has space. */
export async function runStep(step: Step, settings: StartSettings, context: RunContext): Promise<Outcome> {
  const row = rowOf(step)
  const { config, parts, survey } = context
  await row.precheck?.(context)
  if (writesEncryptedData(settings, step)) await parts.dataDir.guard()
  let outcome: Outcome = {}
  if ('run' in row) outcome = await row.run(step, context)
  else await row.change(step, diskContext(step, survey, config, parts.dataDir.disk))
  return 'data' in outcome ? outcome : { ...outcome, results: { ...row.learns, ...outcome.results } }
}

/**
 * Returns the disk space that a step needs, and the free space. Undefined if the need is negligible.
 * @throws BboltCorrupt
 */
export async function neededSpace(
  step: Step,
  context: SpaceContext,
): Promise<(Required<NeededBytes> & { readonly freeBytes: number }) | undefined> {
  const needed = await rowOf(step).neededBytes?.(context)
  if (needed === undefined) return undefined
  const { path = context.directory.memberDir, workBytes } = needed
  // The margin is for the LevelDB files of a new store, and for errors of the estimate.
  const spaceBytes = Math.ceil(needed.spaceBytes * 1.02) + 1024 * 1024
  return { path, spaceBytes, workBytes, freeBytes: await context.directories.freeBytes(path) }
}
