// Each rule of cluster formation, left out once. The simulation has to notice.

import {
  type ProbeResponse,
  type FormationDecision,
  type PeerUrlsKey,
  type ProbeResult,
  decideFormation,
} from '#src/server/bootstrap/formation/decide.ts'
import type { Mistakes } from './world.ts'

type View = ReadonlyMap<PeerUrlsKey, ProbeResult>
type Decide = NonNullable<Mistakes['decide']>

/** Applies the rules to another view than the member has. */
const seeing =
  (change: (seen: ProbeResult, own: ProbeResponse, slot: PeerUrlsKey) => ProbeResult): Decide =>
  (own, view) =>
    decideFormation(own, new Map([...view].map(([slot, seen]) => [slot, change(seen, own, slot)])))

/** Replaces a decision. */
const deciding =
  (change: (decision: FormationDecision, own: ProbeResponse, view: View) => FormationDecision): Decide =>
  (own, view) =>
    change(decideFormation(own, view), own, view)

/** Decides as if nobody remembered a cluster, which is still recorded. */
const withoutMemory: Decide = (own, view) => {
  const decision = decideFormation(own, view)
  const isLedInView = [...view.values()].some((seen) => 'stage' in seen && seen.stage.kind === 'led')
  if (isLedInView || decision.kind === 'remember') return decision
  return seeing((seen) => ({ ...seen, remembers: undefined }))({ ...own, remembers: undefined }, view)
}

const WAIT: FormationDecision = { kind: 'wait', why: 'mistake' }

const TWO = /two clusters/
const STUCK = /no progress/

export const PLANTED_MISTAKES: readonly {
  readonly name: string
  readonly mistakes: Mistakes
  /** Message of the violation. */
  readonly finds: RegExp
  /** Seed at which the search starts, for a mistake that shows rarely. Default 1. */
  readonly firstSeed?: number
}[] = [
  { name: 'a member that lost its disk keeps its nonce', mistakes: { hasOldNonces: true }, finds: /another log/ },
  {
    name: 'slots that do not respond count as absent',
    mistakes: { decide: seeing((seen) => ('silent' in seen ? { absent: seen.silent } : seen)) },
    finds: TWO,
  },
  {
    name: 'members with data elsewhere count as absent',
    mistakes: {
      decide: seeing((seen, { stage, slot }) => {
        const isInitial = stage.kind === 'empty' ? stage.plan.initialMembers.includes(slot) : stage.kind === 'agreed'
        return isInitial && 'stage' in seen && seen.stage.kind === 'led' ? { absent: 'mistake' } : seen
      }),
    },
    finds: TWO,
    firstSeed: 940,
  },
  { name: 'a part of the SRV records is enough', mistakes: { takesPartForAll: true }, finds: TWO },
  {
    name: 'a member bootstraps before all others have agreed',
    mistakes: {
      decide: deciding((decision, { stage }) =>
        stage.kind === 'agreed' && decision.kind === 'wait' ? { kind: 'begin', bootstrap: stage.bootstrap } : decision,
      ),
    },
    finds: STUCK,
  },
  {
    name: 'a member that agreed waits for one that never can',
    mistakes: {
      decide: deciding((decision, { stage }) =>
        stage.kind === 'agreed' && decision.kind === 'leave' ? WAIT : decision,
      ),
    },
    finds: STUCK,
  },
  {
    name: 'a member that bootstrapped alone stays alone',
    mistakes: {
      decide: deciding((decision, { stage }) =>
        stage.kind === 'begun' && decision.kind === 'leave' ? WAIT : decision,
      ),
    },
    finds: STUCK,
  },
  {
    name: 'a waiting member bootstraps when the survivors stop',
    mistakes: { decide: withoutMemory },
    finds: TWO,
  },
  { name: 'a restart ends the memory of a cluster', mistakes: { forgetsAtRestart: true }, finds: TWO },
  {
    name: 'a member whose data is gone forgets its cluster',
    mistakes: { forgetsWithData: true },
    finds: /bootstraps after it belonged/,
  },
  {
    name: 'a member joins whatever the token',
    mistakes: {
      decide: seeing((seen) =>
        'stage' in seen && seen.stage.kind === 'led' ? { ...seen, stage: { ...seen.stage, token: undefined } } : seen,
      ),
    },
    finds: /joins a foreign cluster/,
  },
  {
    name: 'a member remembers a foreign cluster',
    mistakes: {
      decide: deciding((decision, { remembers }, view) => {
        const [clusterId] = [...view.values()].flatMap((seen) =>
          'stage' in seen && seen.stage.kind === 'led' ? [seen.stage.clusterId] : [],
        )
        return clusterId === undefined || remembers !== undefined
          ? decision
          : { kind: 'remember', clusterId, proven: undefined }
      }),
    },
    finds: STUCK,
  },
  {
    name: 'the state join bootstraps',
    mistakes: {
      decide: (own, view) => seeing((seen) => ({ ...seen, onlyJoins: false }))({ ...own, onlyJoins: false }, view),
    },
    finds: TWO,
  },
]
