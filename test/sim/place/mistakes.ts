// Each rule of the beginning, left out once. The simulation has to notice.

import {
  type Answer,
  type Decision,
  type PlaceUrls,
  type Seen,
  decide,
} from '#src/server/bootstrap/formation/beginning.js'
import type { Mistakes } from './world.js'

type View = ReadonlyMap<PlaceUrls, Seen>
type Decide = NonNullable<Mistakes['decide']>

/** Applies the rules to another view than the member has. */
const seeing =
  (change: (seen: Seen, own: Answer, place: PlaceUrls) => Seen): Decide =>
  (own, view) =>
    decide(own, new Map([...view].map(([place, seen]) => [place, change(seen, own, place)])))

/** Replaces a decision. */
const deciding =
  (change: (decision: Decision, own: Answer, view: View) => Decision): Decide =>
  (own, view) =>
    change(decide(own, view), own, view)

const WAIT: Decision = { kind: 'wait', why: 'mistake' }

const TWO = /two clusters/
const STUCK = /no progress/

export const PLANTED_MISTAKES: readonly {
  readonly name: string
  readonly mistakes: Mistakes
  /** Message of the violation. */
  readonly finds: RegExp
}[] = [
  { name: 'a member that lost its disk keeps its nonce', mistakes: { hasOldNonces: true }, finds: /another log/ },
  {
    name: 'places that do not answer count as absent',
    mistakes: { decide: seeing((seen) => ('silent' in seen ? { absent: seen.silent } : seen)) },
    finds: TWO,
  },
  {
    name: 'members with data elsewhere count as absent',
    mistakes: {
      decide: seeing((seen, { stage, place }) => {
        const isFounder = stage.kind === 'empty' ? stage.plan.founders.includes(place) : stage.kind === 'agreed'
        return isFounder && 'stage' in seen && seen.stage.kind === 'led' ? { absent: 'mistake' } : seen
      }),
    },
    finds: TWO,
  },
  { name: 'a part of the SRV records is enough', mistakes: { takesPartForAll: true }, finds: TWO },
  {
    name: 'a member begins before all others have agreed',
    mistakes: {
      decide: deciding((decision, { stage }) =>
        stage.kind === 'agreed' && decision.kind === 'wait' ? { kind: 'begin', beginning: stage.beginning } : decision,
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
    name: 'a member that began alone stays alone',
    mistakes: {
      decide: deciding((decision, { stage }) =>
        stage.kind === 'begun' && decision.kind === 'leave' ? WAIT : decision,
      ),
    },
    finds: STUCK,
  },
]
