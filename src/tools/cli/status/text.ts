// Text of `quorate status` for a terminal of any width.

import { styleText } from 'node:util'
import {
  type MemberProblem,
  type ProblemsAndBackup,
  type WitnessReport,
  backupLines,
  bytesText,
  clusterProblems,
  durationText,
  versionText,
  witnessTexts,
} from '../../../api/status/index.ts'
import type { Build } from '../../../base/index.ts'
import { formatLogTime } from '../../../host/index.ts'
import type { CertificateExpiryInfo, CertificatesBody } from '../../../server/index.ts'
import { alignedLines, widthOf } from '../common/columns.ts'
import type { HistoryStep, HistoryWait } from '../common/journal-page.ts'
import type { BrokenLink, LostQuorum, CanStopResult } from './links.ts'

/** State of a member, also as printed by `-w json`. Fields that the member does not report are left out. */
export interface MemberState extends Partial<CanStopResult>, ProblemsAndBackup {
  /** Member ID in hex; empty for a server that belongs to no cluster yet. */
  readonly id: string
  readonly name: string
  readonly endpoint: string
  readonly role: 'leader' | 'voter' | 'learner' | ''
  /** The member's priority for becoming the leader; left out if it is 0. */
  readonly leaderPriority?: number
  /**
   * Health: `waiting` has yet to bootstrap or join a cluster; `new` was added, but has not started yet; `unknown` runs,
   * but this command cannot ask it.
   */
  readonly health: 'ok' | 'down' | 'waiting' | 'new' | 'ill' | 'unknown'
  /** Reason why the member is not healthy; empty if it is. */
  readonly problem: string
  /** Version of etcd that the member reports to clients. */
  readonly version?: string
  /** Program that the member runs; left out if neither it nor another member reports that. */
  readonly program?: 'quorate' | 'etcd'
  /** Release of quorate; older releases do not report it. */
  readonly build?: Build
  /** Number of committed log entries that the member has not applied. */
  readonly lag?: number
  readonly sizeBytes?: number
  readonly usedBytes?: number
  readonly quotaBytes?: number
  /** Certificates and CAs in use. */
  readonly certificates?: readonly CertificateExpiryInfo[]
  readonly unreadableCrls?: CertificatesBody['unreadableCrls']
  /** Whether the member would go on without its partner; left out without `--quorate-witness`. */
  readonly witness?: WitnessReport
  readonly waits: readonly HistoryWait[]
  readonly steps: readonly HistoryStep[]
}

export interface ClusterState {
  readonly clusterId: string
  readonly healthy: boolean
  /** Set if the only problem is that some members could not be checked. */
  readonly isHealthUnknown?: boolean
  readonly problem: string
  /** Problems that no single member reports; left out if there are none. */
  readonly problems?: readonly MemberProblem[]
  readonly alarms: readonly { readonly alarm: string; readonly member: string }[]
  readonly members: readonly MemberState[]
  readonly links: readonly BrokenLink[]
  /** Pairs of running members whose link nobody reports. */
  readonly unknownLinks: readonly (readonly [string, string])[]
  /** The cluster version, if it is being kept low so that etcd members can rejoin. */
  readonly heldVersion?: string
  /** Present while too few voters run, and no member knows a leader. */
  readonly lostQuorum?: LostQuorum
}

export interface Terminal {
  readonly columns: number
  readonly colours: boolean
  readonly nowMs: number
}

const STEPS_SHOWN = 10
const DAY_MS = 86_400_000
const GAP = '  '
const COLOURS = { ok: 'green', down: 'red', waiting: 'yellow', new: 'yellow', ill: 'red', unknown: 'yellow' } as const

export const statusText = (state: ClusterState, terminal: Terminal): string => {
  const paint: Paint = (style, text) => (terminal.colours ? styleText(style, text, { validateStream: false }) : text)
  const { members, alarms } = state
  const verdict = state.isHealthUnknown === true ? paint('yellow', 'health unknown') : paint('red', 'not healthy')
  const named = members.map((member) => ({ ...member, name: titleOf(member) }))
  const problems = clusterProblems([...named, { name: '', problems: state.problems ?? [] }])
  const title = state.healthy ? paint(problems.length === 0 ? 'green' : 'yellow', 'healthy') : verdict
  const parts = [`Cluster${state.clusterId === '' ? '' : ` ${state.clusterId}`}: ${title}\n`]
  // The hint gets a separate line, because scripts match the text of the first one.
  if (state.healthy && problems.length > 0) parts.push(`${paint('yellow', 'Needs attention: see Problems')}\n`)
  if (members.length > 0) parts.push(membersText(members, terminal, paint))
  const section = (heading: string, lines: readonly string[]): void => {
    if (lines.length > 0) parts.push(`${paint('bold', heading)}\n${lines.join('')}`)
  }
  const lines = (texts: readonly string[]): string[] => texts.map((text) => wrapped(text, terminal.columns))
  const troubled = members.filter(({ problem }) => problem !== '')
  const witness = witnessTexts(named.filter(({ role }) => role === 'leader' || role === 'voter'))
  if (witness.length > 0) section('Witness', lines([witness.join('. ')]))
  section('Quorum', lines(quorumText(state)))
  section('Problems', [
    ...lines(troubled.map((member) => `${titleOf(member)}: ${member.problem}`)),
    ...problems.flatMap(({ texts, manual }) => [...lines(texts), `${GAP}${GAP}see ${manual}\n`]),
  ])
  section(
    'Alarms',
    alarms.map(({ alarm, member }) => `${GAP}${paint('red', alarm)} at ${member}\n`),
  )
  section('Links', lines([...state.links.map(linkText), ...unknownText(state)]))
  section('Can be stopped now', lines(stopTexts(members)))
  // etcd and older releases do not track archivers. With only such members, the state of the backup is unknown.
  if (members.some(({ backup }) => backup !== undefined)) section('Backup', lines(backupLines(members)))
  section('Cluster version', lines(heldText(state)))
  const waits = members.flatMap((member) => member.waits.map((wait) => ({ ...wait, who: titleOf(member) })))
  section(
    'Waiting',
    waits.map(({ who, task, why, since }) =>
      wrapped(`${who} to ${task}, for ${durationText(terminal.nowMs - Date.parse(since))}: ${why}`, terminal.columns),
    ),
  )
  const steps = members
    .flatMap((member) => member.steps.map((step) => ({ ...step, who: titleOf(member) })))
    .sort((a, b) => Date.parse(a.time) - Date.parse(b.time))
    .slice(-STEPS_SHOWN)
  section(
    'Automatic actions',
    steps.map(({ time, who, step, fields }) => {
      const details = Object.entries(fields).map(([name, text]) => `${name} ${text}`)
      const text = `${clockText(time, terminal.nowMs)} ${who}: ${step}${details.length > 0 ? ` (${details.join(', ')})` : ''}`
      return wrapped(text, terminal.columns)
    }),
  )
  return parts.join('\n')
}

const titleOf = ({ name, id, endpoint }: MemberState): string => name || id || endpoint

const linkText = ({ from, to, urls, error, works, detour }: BrokenLink): string => {
  const way = detour === '' || detour === 'callback' ? `connections that ${to} dials` : detour
  const result = works ? `Messages travel through ${way}` : 'No messages travel'
  return `${from} cannot dial ${to} at ${urls.join(', ')}: ${error}. ${result}`
}

const unknownText = ({ unknownLinks }: ClusterState): string[] => {
  const pairs = unknownLinks.map((pair) => pair.join(' and ')).join(', ')
  return pairs === '' ? [] : [`unknown between ${pairs}: etcd does not report its links`]
}

/** Returns the lines of "Can be stopped now". Members with the same answer and reason share a line. */
const stopTexts = (members: readonly MemberState[]): string[] => {
  const names = new Map<string, string[]>()
  for (const member of members) {
    const { canStop, canStopReason = '' } = member
    if (canStop === undefined || member.health === 'down' || member.health === 'new') continue
    const verdict = canStopReason === '' ? canStop : `${canStop}, ${canStopReason}`
    names.getOrInsert(verdict, []).push(titleOf(member))
  }
  return [...names].map(([verdict, titles]) => `${titles.join(', ')}: ${verdict}`)
}

const quorumText = ({ lostQuorum }: ClusterState): string[] => {
  if (lostQuorum === undefined) return []
  const { voters, needed, missing, runbook } = lostQuorum
  return [
    `lost: it needs ${needed} of ${voters} voters. Missing: ${missing.join(', ')}`,
    `Start the missing members. If they cannot return, follow ${runbook}`,
  ]
}

const heldText = ({ heldVersion }: ClusterState): string[] =>
  heldVersion === undefined
    ? []
    : [`held at ${heldVersion}, so that etcd members can rejoin; "etcdctl downgrade cancel" raises it`]

type Paint = (style: Parameters<typeof styleText>[0], text: string) => string

/** Returns a table, or a few lines for each member if the table does not fit. */
const membersText = (members: readonly MemberState[], { columns }: Terminal, paint: Paint): string => {
  const titles = ['NAME', 'ROLE', 'HEALTH', 'VERSION', 'LAG', 'DB SIZE', 'ENDPOINT']
  const rows = members.map((member) => [
    titleOf(member),
    roleText(member) || '-',
    paint(COLOURS[member.health], healthText(member)),
    versionText(member) || '-',
    member.lag?.toLocaleString('en') ?? '-',
    sizeText(member) || '-',
    member.endpoint,
  ])
  const table = alignedLines([titles, ...rows], GAP, (i) => titles[i] === 'LAG').map((line) => GAP + line.trimEnd())
  return table.every((line) => widthOf(line) <= columns)
    ? `${table.join('\n')}\n`
    : rows.map((row) => blockOf(row, columns, paint)).join('')
}

const blockOf = (row: readonly string[], columns: number, paint: Paint): string => {
  const [name = '', role, health, version, lag, data, endpoint = ''] = row
  const facts = [role, version, lag === '-' ? lag : `lag ${lag}`, data].filter((fact) => fact !== '-').join(', ')
  const lines = [facts, endpoint].filter((line) => line !== '').map((line) => wrapped(line, columns))
  return `${paint('bold', name)} ${health}\n${lines.join('')}`
}

const roleText = ({ role, leaderPriority }: MemberState): string =>
  role === '' || leaderPriority === undefined ? role : `${role}, priority ${leaderPriority}`

const healthText = ({ health }: MemberState): string => (health === 'ill' ? 'unhealthy' : health)

const sizeText = ({ sizeBytes, quotaBytes }: MemberState): string => {
  if (sizeBytes === undefined) return ''
  if (quotaBytes === undefined) return bytesText(sizeBytes)
  return `${bytesText(sizeBytes)} of ${bytesText(quotaBytes)} (${Math.floor((100 * sizeBytes) / quotaBytes)} %)`
}

/** Breaks at spaces; further lines are indented. A word that is too long is left to the terminal. */
const wrapped = (text: string, columns: number): string => {
  const lines: string[] = []
  let line = GAP.slice(1)
  for (const word of text.split(' ')) {
    if (widthOf(`${line} ${word}`) > columns && line.trim() !== '') {
      lines.push(line)
      line = GAP + GAP.slice(1)
    }
    line += ` ${word}`
  }
  return `${[...lines, line].join('\n')}\n`
}

/** Formats a time in the local zone, with the date if it is a day old or more. */
const clockText = (time: string, nowMs: number): string => {
  const atMs = Date.parse(time)
  if (Number.isNaN(atMs)) return time
  const [day, clock = ''] = formatLogTime(atMs).split(/[T.]/)
  return nowMs - atMs < DAY_MS ? clock : `${day} ${clock}`
}
