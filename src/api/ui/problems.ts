// Detects problems, the worst first. Thresholds are those of etcd's alert rules where they exist.

import type { MemberView } from './members.js'
import type { Picture } from './picture.js'
import { bytesText, countText, listText, quantileText } from './words.js'

export interface Problem {
  readonly isCritical: boolean
  /** Without changing numbers: screen readers announce new titles. */
  readonly title: string
  readonly advice: string
  /** Page below `ui/manual/`, with a heading, that explains the problem. */
  readonly manual: Page
}

/** Pages of the manual, each with a heading. */
export const MANUAL = {
  lostMajority: 'lost-majority',
  damaged: 'lost-majority#a-damaged-member',
  space: 'operating#space',
  replace: 'operating#replace-a-member',
  links: 'operating#broken-links',
  wrong: 'operating#when-something-is-wrong',
} as const

type Page = (typeof MANUAL)[keyof typeof MANUAL]

const QUOTA_SHARE = 0.8
const SLOW_SYNC_SECONDS = 0.5
const FAILED_SHARE = 0.01
/** In entries; a member that lags more gets a snapshot instead (`--snapshot-catchup-entries`). */
const FAR_BEHIND = 5000

/** True when the member does not respond, and this member is not connected to it. */
export const isDown = (member: MemberView): boolean => member.status === undefined && member.isLinked === false

export const nameOf = ({ name, id }: Pick<MemberView, 'name' | 'id'>): string => (name === '' ? id : name)

/** Returns the leader according to the response with the newest term. */
export function leaderOf({ members }: Picture): string | undefined {
  const told = members.flatMap(({ status }) => status ?? [])
  const newest = Math.max(...told.map(({ term }) => term))
  return told.find(({ term, leader }) => term === newest && leader !== undefined)?.leader
}

/**
 * Returns the number of entries that a member has not applied yet; undefined when unknown. Entries committed within the
 * last second do not count.
 */
export function behindOf(member: MemberView, { members, figures }: Picture): number | undefined {
  const reached = member.status?.applied ?? member.matched
  if (reached === undefined) return undefined
  const committed = Math.max(...members.map(({ status }) => status?.committed ?? 0))
  const behind = committed - reached
  return behind <= Math.max(10, figures?.commitsPerSecond ?? 0) ? 0 : behind
}

export function problemsOf(picture: Picture): readonly Problem[] {
  const all = [...contact(picture), ...leadership(picture), ...alarms(picture), ...absent(picture)]
  if (picture.lost === undefined) all.push(...links(picture), ...capacity(picture), ...pace(picture))
  return [...all.filter(({ isCritical }) => isCritical), ...all.filter(({ isCritical }) => !isCritical)]
}

function contact({ lost, members, self }: Picture): Problem[] {
  if (lost === undefined) return []
  const others = members.filter(({ status, id }) => status !== undefined && id !== self)
  const own = members.find(({ id }) => id === self)
  const who = own === undefined ? 'This member' : nameOf(own)
  if (!navigator.onLine)
    return [critical('This device is offline', 'Figures are old. They go on when the network is back.', MANUAL.wrong)]
  if (others.length === 0)
    return [
      critical(
        `${who} does not answer`,
        `${lost.text} It has stopped, or the network to it is cut: look at its process and the last lines of its log. Trying again every 2 seconds.`,
        MANUAL.wrong,
      ),
    ]
  const rest = `${listText(others.map(nameOf))} still ${others.length === 1 ? 'answers' : 'answer'}`
  const advice = `${lost.text} ${rest}. Start it again; the last lines of its log tell why it stopped. Trying again every 2 seconds.`
  return [critical(`${who} has stopped or is cut off`, advice, MANUAL.wrong)]
}

/** Tells whether a leader is known to this member or to any that responds. */
function hasLeader(picture: Picture): boolean {
  const { metrics, lost, members } = picture
  if (lost === undefined) return metrics?.total('etcd_server_has_leader') === 1
  return leaderOf(picture) !== undefined || !members.some(({ status }) => status !== undefined)
}

function leadership(picture: Picture): Problem[] {
  if (hasLeader(picture)) return []
  const down = picture.members.filter(isDown)
  const advice =
    down.length === 0
      ? 'Writes and linearizable reads wait. An election takes a few seconds; if it lasts, look at the links between the members and at their disks.'
      : `Writes and linearizable reads fail until a majority of the members is connected: start ${listText(down.map(nameOf))} again.`
  return [critical('No leader', advice, MANUAL.lostMajority)]
}

const ALARMS: Readonly<Record<string, readonly [string, string, Page]>> = {
  NOSPACE: [
    'is out of space',
    'The cluster refuses writes. Compact and defragment, or raise the quota; then run: etcdctl alarm disarm',
    MANUAL.space,
  ],
  CORRUPT: [
    'has other data than the rest',
    'The cluster refuses requests. Replace the member, then run: etcdctl alarm disarm',
    MANUAL.damaged,
  ],
}

function alarms({ metrics, members }: Picture): Problem[] {
  const active = metrics?.samples('etcd_debugging_server_alarms').filter(({ value }) => value === 1) ?? []
  return active.map(({ labels }) => {
    const { server_id: id = '', alarm_type: type = '' } = labels
    const [what, advice, page] = ALARMS[type] ?? ['has raised an alarm', 'Run: etcdctl alarm list', MANUAL.wrong]
    const name = nameOf(members.find((member) => member.id === id) ?? { name: '', id })
    return critical(`Alarm ${type}: ${name} ${what}`, advice, page)
  })
}

function absent(picture: Picture): Problem[] {
  const { members, lost } = picture
  const down = members.filter(isDown)
  if (down.length === 0 || lost !== undefined) return []
  const voters = members.filter(({ isLearner }) => !isLearner)
  const spare = Math.ceil(voters.length / 2) - 1 - down.filter(({ isLearner }) => !isLearner).length
  const title = `${listText(down.map(nameOf))} ${down.length === 1 ? 'is' : 'are'} not connected`
  const start = `Start ${down.length === 1 ? 'it' : 'them'} again`
  if (spare < 0)
    return [
      critical(title, `Nothing can be written without a majority. ${start}, with the old data.`, MANUAL.lostMajority),
    ]
  // Without a leader it is unknown whether writes continue.
  const left = !hasLeader(picture)
    ? ''
    : spare === 0
      ? ' Losing one more voting member stops all writes.'
      : ` Writes go on with ${spare} more lost.`
  return [warning(title, `${start}, or replace ${down.length === 1 ? 'it' : 'them'}.${left}`, MANUAL.replace)]
}

/** Links to a member that is down are left to `absent`. */
function links({ eventHistories, members }: Picture): Problem[] {
  const isUp = (id: string): boolean => members.some((member) => member.id === id && member.status !== undefined)
  return eventHistories
    .flatMap((eventHistory) => eventHistory.links)
    .filter(({ works, toId }) => works || isUp(toId))
    .map(({ from, to, urls, error, works }) => {
      const result = works
        ? 'Messages take a detour.'
        : 'No messages travel between them: run quorate status before you stop a member.'
      return warning(`${from} cannot dial ${to}`, `At ${urls}: ${error}. ${result}`, MANUAL.links)
    })
}

function capacity({ metrics }: Picture): Problem[] {
  const [used, quota] = [metrics?.total('etcd_mvcc_db_total_size_in_bytes') ?? 0, quotaOf(metrics)]
  const isFull = metrics?.total('etcd_debugging_server_alarms', { alarm_type: 'NOSPACE' }) !== 0
  if (quota === undefined || used < quota * QUOTA_SHARE || isFull) return []
  const left = `${bytesText(Math.max(0, quota - used))} are left before writes are refused. Compact and defragment, or raise the quota.`
  return [warning('The store is nearly full', left, MANUAL.space)]
}

/** Returns undefined without a quota. */
export const quotaOf = (metrics: Picture['metrics']): number | undefined => {
  const bytes = metrics?.total('etcd_server_quota_backend_bytes') ?? 0
  return bytes > 0 ? bytes : undefined
}

function pace(picture: Picture): Problem[] {
  const { members, figures } = picture
  const found: Problem[] = []
  for (const member of members) {
    const behind = behindOf(member, picture) ?? 0
    if (behind >= FAR_BEHIND && !isDown(member))
      found.push(
        warning(
          `${nameOf(member)} is far behind`,
          `${countText(behind)} entries of the log are missing there.`,
          MANUAL.wrong,
        ),
      )
  }
  if (figures === undefined) return found
  const { logSync, failedShare, leaderChanges } = figures
  if ((logSync.p99?.seconds ?? 0) > SLOW_SYNC_SECONDS)
    found.push(
      warning(
        'The disk is slow',
        `Syncing the log takes up to ${quantileText(logSync.p99)}; each write waits for that.`,
        MANUAL.wrong,
      ),
    )
  if (failedShare > FAILED_SHARE)
    found.push(
      warning('Calls fail', `${countText(failedShare * 100)} % of them, for reasons of the server.`, MANUAL.wrong),
    )
  if (leaderChanges > 0 && hasLeader(picture))
    found.push(warning('The leader has just changed', 'Writes stood still for a moment.', MANUAL.wrong))
  return found
}

const critical = (title: string, advice: string, manual: Page): Problem => ({ isCritical: true, title, advice, manual })
const warning = (title: string, advice: string, manual: Page): Problem => ({ isCritical: false, title, advice, manual })
