// Combines the reports of all members for a viewer.

import type { MemberProblem } from './problems.js'

interface Reporter {
  readonly name: string
  readonly problems?: readonly MemberProblem[] | undefined
}

/** All problems of one name. */
interface ClusterProblem extends Omit<MemberProblem, 'text'> {
  /** Each sentence once, after the names of the members that report it. */
  readonly texts: readonly string[]
}

export function clusterProblems(members: readonly Reporter[]): ClusterProblem[] {
  const all = members.flatMap((member) => (member.problems ?? []).map((problem) => ({ ...problem, who: member.name })))
  return groupsOf(all, 'name').map((group) => {
    const { name, title, manual } = group[0]!
    const texts = groupsOf(group, 'text').map((same) => `${same.map(({ who }) => who).join(', ')}: ${same[0]!.text}`)
    return { name, title, manual, texts }
  })
}

const groupsOf = <T>(items: readonly T[], field: keyof T): T[][] =>
  [...new Set(items.map((item) => item[field]))].map((key) => items.filter((item) => item[field] === key))
