// Combines the members' reports on their problems and on the backup, for `quorate status` and the status page.

import { type JsonFields, recordOf } from '../../base/json-fields.ts'
import { isDismissed } from './archiver-report.ts'
import type { MemberProblem } from './problems.ts'
import { durationText } from './words.ts'

interface ArchiveState {
  readonly id: string
  /** Age of its archiver's last report. */
  readonly reportAgeSeconds: number
  /** Time since the archive was last known to be complete. */
  readonly lagSeconds?: number
  readonly reasons: readonly string[]
}

/** The cluster's backups, as far as one member has heard of them. */
export interface BackupState {
  readonly archives: readonly ArchiveState[]
  /** Time since any member last sent a whole snapshot to a client. */
  readonly snapshotAgeSeconds?: number
}

/** The problems and the backup state in a member's /quorate/journal. Older releases report neither. */
export interface ProblemsAndBackup {
  /** Problems that need an operator, although the member may be healthy now. */
  readonly problems?: readonly MemberProblem[]
  readonly backup?: BackupState
}

/** All problems with one title. */
interface ClusterProblem extends Omit<MemberProblem, 'text'> {
  /** The distinct descriptions, each prefixed with the names of the members that report it. */
  readonly texts: readonly string[]
}

/** Extracts the well-formed findings from a /quorate/journal response. `clean` sanitizes each text for display. */
export function parseProblemsAndBackup(page: unknown, clean: (text: string) => string = String): ProblemsAndBackup {
  const textOf = (value: unknown): string => (typeof value === 'string' ? clean(value) : '')
  const { problems, backup } = recordOf(page)
  const { archives, snapshotAgeSeconds } = recordOf(backup)
  const problemOf = ({ name, title, text, manual }: JsonFields): MemberProblem => ({
    name: textOf(name),
    title: textOf(title),
    text: textOf(text),
    manual: textOf(manual),
  })
  const archiveOf = ({ id, reportAgeSeconds, lagSeconds, reasons }: JsonFields): ArchiveState[] => {
    if (typeof reportAgeSeconds !== 'number' || !Array.isArray(reasons)) return []
    const lag = typeof lagSeconds === 'number' && { lagSeconds }
    return [{ id: textOf(id), reportAgeSeconds, ...lag, reasons: reasons.map(textOf) }]
  }
  return {
    ...(Array.isArray(problems) && { problems: problems.map(recordOf).map(problemOf) }),
    ...(Array.isArray(archives) && {
      backup: {
        archives: archives.map(recordOf).flatMap(archiveOf),
        ...(typeof snapshotAgeSeconds === 'number' && { snapshotAgeSeconds }),
      },
    }),
  }
}

/**
 * Groups the members' problems by title. Backup problems concern the whole cluster, so they come from one member only.
 */
export function clusterProblems(members: readonly (ProblemsAndBackup & { readonly name: string })[]): ClusterProblem[] {
  const isOfBackup = ({ name }: MemberProblem): boolean => name.startsWith('backup-')
  const own = members.flatMap(({ name, problems = [] }) => problems.map((problem) => ({ ...problem, who: name })))
  const ofBackup = (bestInformed(members)?.problems ?? []).filter(isOfBackup)
  const all = [
    ...own.filter((problem) => !isOfBackup(problem)),
    ...ofBackup.map((problem) => ({ ...problem, who: '' })),
  ]
  return groupsOf(all, 'title').map((group) => {
    const { name, title, manual } = group[0]!
    const texts = groupsOf(group, 'text').map((same) =>
      [same.map(({ who }) => who).join(', '), same[0]!.text].filter(Boolean).join(': '),
    )
    return { name, title, manual, texts }
  })
}

/** Returns one line for each archive, and one for the last snapshot; at least one line. */
export function backupLines(members: readonly ProblemsAndBackup[]): string[] {
  const archives = (bestInformed(members)?.backup?.archives ?? []).filter((archive) => !isDismissed(archive))
  const lines = archives.map(
    (one) => `Last backup${archives.length > 1 ? ` to archive ${one.id}` : ''}: ${lagText(one)}`,
  )
  const seconds = Math.min(...members.map(({ backup }) => backup?.snapshotAgeSeconds ?? Infinity))
  if (seconds < Infinity) lines.push(`Last snapshot: ${agoText(seconds)}`)
  return lines.length > 0 ? lines : ['no archiver or snapshot has been reported']
}

function lagText({ reportAgeSeconds, lagSeconds, reasons }: ArchiveState): string {
  const reported = `as reported ${agoText(reportAgeSeconds)}`
  if (reasons.includes('no_snapshot')) return `no verified full snapshot yet, ${reported}`
  if (lagSeconds === undefined) return `catching up, ${reported}`
  return `${agoText(lagSeconds)}${reasons.length > 0 ? `, but its archiver reports ${reasons.join(', ')}` : ''}`
}

/** Returns the member with the newest report of an archiver. Others may be cut off, or have just restarted. */
function bestInformed(members: readonly ProblemsAndBackup[]): ProblemsAndBackup | undefined {
  const ages = members.map(({ backup }) => Math.min(...(backup?.archives ?? []).map((one) => one.reportAgeSeconds)))
  return members[ages.indexOf(Math.min(...ages))]
}

const agoText = (seconds: number): string => `${durationText(seconds * 1000)} ago`

const groupsOf = <T>(items: readonly T[], field: keyof T): T[][] =>
  [...new Set(items.map((item) => item[field]))].map((key) => items.filter((item) => item[field] === key))
