// Problems that no single member sees: only `quorate status` hears all members, and knows its own endpoints. None of
// them fails the command. Settings differ during every rolling change of them.

import { type MemberProblem, memberProblem } from '../../../api/status/index.ts'

/** A setting is undefined if the member does not report it. */
export interface MemberSettings {
  readonly name: string
  readonly quotaBytes: number | undefined
  readonly autoCompaction: string | undefined
}

const SHARED_SETTINGS = [
  ['quotaBytes', '--quota-backend-bytes', 'The smallest quota stops the writes of all members'],
  ['autoCompaction', '--auto-compaction-retention', "Only the leader's takes effect"],
] as const

export const settingsProblems = (members: readonly MemberSettings[]): MemberProblem[] =>
  SHARED_SETTINGS.flatMap(([setting, flag, effect]) => {
    const values = [...new Set(members.flatMap((member) => member[setting] ?? []))]
    if (values.length < 2) return []
    const groups = values.map((value) => {
      const names = members.flatMap((member) => (member[setting] === value ? member.name : []))
      return `${value} at ${names.join(', ')}`
    })
    return memberProblem('settings-differ', `${flag} is ${groups.join(', but ')}. ${effect}, so give all the same`)
  })

export const oldEndpointProblem = (endpoint: string): MemberProblem =>
  memberProblem(
    'endpoint-unknown',
    `${endpoint} does not respond, and no member advertises it; if its member is gone, remove it from the endpoints`,
  )
