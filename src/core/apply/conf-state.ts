// Derives the configuration for consensus from the membership.

import type { LogConfState } from '../../env/index.js'
import type { Membership } from './membership.js'

const EMPTY_CONF_STATE: LogConfState = {
  voters: [],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
}

/** etcd never uses joint configurations, so the membership is the whole configuration. */
export function confStateOf(membership: Pick<Membership, 'members'>): LogConfState {
  const members = membership.members()
  return {
    ...EMPTY_CONF_STATE,
    voters: members.filter(({ isLearner }) => !isLearner).map(({ id }) => id),
    learners: members.filter(({ isLearner }) => isLearner).map(({ id }) => id),
  }
}

/** Encodes it like etcd under `meta/confState`. */
export function confStateJson({ voters, learners }: LogConfState): string {
  const parts = [`"voters":[${voters.join(',')}]`]
  if (learners.length > 0) parts.push(`"learners":[${learners.join(',')}]`)
  return `{${parts.join(',')},"auto_leave":false}`
}
