// Reads the problems, actions, broken links and build of each member that the browser reaches, from `quorate/journal`.

import {
  type ProblemsAndBackup,
  type WitnessReport,
  parseProblemsAndBackup,
  parseWitness,
  problemsFrom,
} from '../status/index.js'
import { fetchText, fieldOf, isReachable, listField, textField } from './gateway.js'
import type { Release } from './words.js'

export interface HistoryStep {
  readonly atMs: number
  readonly member: string
  readonly text: string
  readonly details: string
}

export interface HistoryWait {
  readonly sinceMs: number
  readonly member: string
  readonly task: string
  readonly why: string
}

/** One member cannot dial another at its listed URLs. */
interface BrokenLink {
  readonly from: string
  readonly to: string
  readonly toId: string
  readonly urls: string
  readonly error: string
  /** Whether messages travel in both directions nevertheless. */
  readonly works: boolean
}

export interface MemberEventHistory extends ProblemsAndBackup {
  readonly name: string
  readonly clusterId: string
  /** Member ID in hex; empty without a response. */
  readonly id: string
  readonly build: Release['build']
  readonly links: readonly BrokenLink[]
  /** The cluster version, if it is being held back so that etcd members can rejoin; otherwise empty. */
  readonly heldVersion: string
  readonly witness?: WitnessReport
  readonly steps: readonly HistoryStep[]
  readonly waits: readonly HistoryWait[]
}

/**
 * Returns an empty history if the member does not respond. `urls` are its client URLs; an empty text stands for the
 * member that served the page.
 */
export async function readEventHistory(urls: readonly string[]): Promise<MemberEventHistory> {
  const reachable = urls.filter((url) => url === '' || isReachable(url, location.href))
  const read = async (url: string): Promise<MemberEventHistory> => {
    const base = url === '' || url.endsWith('/') ? url : `${url}/`
    return eventHistoryOf(JSON.parse(await fetchText(`${base}quorate/journal`)))
  }
  return Promise.any(reachable.map(read)).catch(() => eventHistoryOf({}))
}

export function eventHistoryOf(page: unknown): MemberEventHistory {
  const member = textField(page, 'name')
  const broken = listField(page, 'links').filter((link) => textField(link, 'dialError') !== '')
  const build = fieldOf(page, 'build')
  const entries = (name: string) => listField(page, name).filter((entry) => fieldOf(entry, 'isAlias') !== true)
  const texts = <Name extends string>(list: string, ...names: Name[]) =>
    entries(list).map(
      (entry) => Object.fromEntries(names.map((name) => [name, textField(entry, name)])) as Record<Name, string>,
    )
  const facts = {
    certificates: texts('certificates', 'file', 'subject', 'notAfter'),
    unreadableCrls: texts('unreadableCrls', 'file', 'error'),
    waits: texts('waits', 'task', 'why'),
  }
  const findings = parseProblemsAndBackup(page)
  return {
    ...findings,
    ...parseWitness(page),
    problems: findings.problems ?? problemsFrom(facts, Date.now()),
    name: member,
    clusterId: textField(page, 'clusterId'),
    id: textField(page, 'id'),
    build:
      build === undefined ? undefined : { version: textField(build, 'version'), commit: textField(build, 'commit') },
    links: broken.map((link) => ({
      from: member,
      to: textField(link, 'name') || textField(link, 'id'),
      toId: textField(link, 'id'),
      urls: listField(link, 'urls').join(', '),
      error: textField(link, 'dialError'),
      works: fieldOf(link, 'works') === true,
    })),
    heldVersion: textField(page, 'heldVersion'),
    steps: entries('steps').map((step) => ({
      atMs: Date.parse(textField(step, 'time')),
      member,
      text: textField(step, 'step'),
      details: Object.entries(Object(fieldOf(step, 'fields')) as object)
        .map(([name, value]) => `${name} ${String(value)}`)
        .join(', '),
    })),
    waits: entries('waits').map((wait) => ({
      sinceMs: Date.parse(textField(wait, 'since')),
      member,
      task: textField(wait, 'task'),
      why: textField(wait, 'why'),
    })),
  }
}
