// Members with `--quorate-witness`. Their environment must be that of object-storage.ts, so that no request leaves the
// machine.
import type { ClusterMember } from './cluster.ts'
import { BUCKET } from './object-storage.ts'
import { HANG_MS, waitFor } from './wait.ts'

export const WITNESS_URL = `s3://${BUCKET}/pair`
export const WITNESS_FLAG = `--quorate-witness=${WITNESS_URL}`

export interface WitnessView {
  readonly state: 'resting' | 'protected' | 'alone' | 'unprotected'
  readonly text: string
}

/** Returns what a member reports at /quorate/journal; undefined while it does not answer. */
export const witnessOf = ({ clientUrl }: ClusterMember): Promise<WitnessView | undefined> =>
  fetch(`${clientUrl}/quorate/journal`, { signal: AbortSignal.timeout(HANG_MS) })
    .then(async (response) => ((await response.json()) as { witness?: WitnessView }).witness)
    .catch(() => undefined)

/** Waits until a member's view passes `isWanted`, and returns it. */
export async function waitForWitness(
  member: ClusterMember,
  isWanted: (view: WitnessView) => boolean,
): Promise<WitnessView> {
  let view: WitnessView | undefined
  const probe = async () => (view = await witnessOf(member)) !== undefined && isWanted(view) && view
  return waitFor(`${String(isWanted)} at ${member.name}`, probe, {
    detail: () => `${JSON.stringify(view)}\n${member.log.slice(-4000)}`,
  })
}

/** Waits until each of `members` would go on if its partner failed, or is not one of two voters. */
export async function waitProtected(members: readonly ClusterMember[], timeoutMs = HANG_MS): Promise<void> {
  let views: (WitnessView | undefined)[] = []
  const probe = async (): Promise<boolean> => {
    views = await Promise.all(members.map(witnessOf))
    return views.every((view) => view?.state === 'protected' || view?.state === 'resting')
  }
  await waitFor('protection by the witness', probe, { timeoutMs, detail: () => JSON.stringify(views) })
}

/** Returns the cause of each warning of the current process that it is not protected. */
export const warningsOfWitness = ({ log }: ClusterMember): string[] =>
  log
    .split('\n')
    .filter((line) => line.includes('"the witness does not protect this member"'))
    .map((line) => (JSON.parse(line) as { cause: string }).cause)
