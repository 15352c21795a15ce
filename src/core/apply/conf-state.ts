// Derives the configuration for consensus from the membership.

import type { LogConfState } from '../../env/index.ts'
import type { Membership } from './membership.ts'

/** etcd never uses joint configurations, so the membership is the whole configuration. */
export function confStateOf(membership: Pick<Membership, 'members'>): LogConfState {
  const members = membership.members()
  return {
    voters: members.filter(({ isLearner }) => !isLearner).map(({ id }) => id),
    learners: members.filter(({ isLearner }) => isLearner).map(({ id }) => id),
    votersOutgoing: [],
    learnersNext: [],
    autoLeave: false,
  }
}

/** Encodes the configuration as the JSON that etcd stores under `meta/confState`. */
export function confStateJson({ voters, learners }: LogConfState): string {
  const parts = [`"voters":[${voters.join(',')}]`]
  if (learners.length > 0) parts.push(`"learners":[${learners.join(',')}]`)
  return `{${parts.join(',')},"auto_leave":false}`
}
