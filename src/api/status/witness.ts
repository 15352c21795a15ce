// Combines the members' reports on the witness, for `quorate status` and the status page.

import { recordOf } from '../../base/json-fields.ts'

/** One member's view, from its /quorate/journal. */
export interface WitnessReport {
  /** `protected`, `alone`, `unprotected` or `resting`. A later release may have more. */
  readonly state: string
  /** Cause and remedy, without a full stop; empty for `protected` and `resting`. */
  readonly text: string
}

interface Voter {
  readonly name: string
  /** Undefined if the member does not respond, or runs without a witness. */
  readonly witness?: WitnessReport | undefined
}

/** Extracts the field `witness` from a /quorate/journal response. `clean` sanitizes each text for display. */
export function parseWitness(page: unknown, clean: (text: string) => string = String): { witness?: WitnessReport } {
  const { state, text } = recordOf(recordOf(page)['witness'])
  return typeof state === 'string' && typeof text === 'string'
    ? { witness: { state: clean(state), text: clean(text) } }
    : {}
}

/** Reports whether these voters are two, and at least one of them has a witness. */
export const isPairWithWitness = (voters: readonly Voter[]): boolean =>
  voters.length === 2 && voters.some(({ witness }) => witness !== undefined)

export const outlastsPartner = ({ witness }: Voter): boolean =>
  witness?.state === 'protected' || witness?.state === 'alone'

/** Returns whether the pair is protected, followed by the members' causes. Empty if no voter reports a witness. */
export function witnessTexts(voters: readonly Voter[]): string[] {
  if (voters.every(({ witness }) => witness === undefined)) return []
  if (voters.length !== 2) return ['the witness rests, because it is only for two voters']
  const holder = voters.find(({ witness }) => witness?.state === 'alone')
  if (holder !== undefined) return [`the pair is not protected: ${holder.name} serves alone`]
  const causes = voters.flatMap(({ name, witness }) => (witness?.text ? `${name}: ${witness.text}` : []))
  if (causes.length > 0) return ['the pair is not protected', ...causes]
  const unheard = voters.find((voter) => !outlastsPartner(voter))
  if (unheard === undefined) return ['the pair is protected: either member goes on if the other fails']
  return [`the protection of the pair is unknown: ${unheard.name} gives no report on the witness`]
}
