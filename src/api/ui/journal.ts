// Reads the steps, waits and broken links of all members that the browser reaches, from their pages `quorate/journal`.

import { fetchText, fieldOf, isReachable, listOf, textOf } from './gateway.js'

export interface Step {
  readonly atMs: number
  readonly member: string
  readonly text: string
  readonly details: string
}

export interface Wait {
  readonly sinceMs: number
  readonly member: string
  readonly task: string
  readonly why: string
}

/** One member cannot dial another at its listed URLs. */
export interface BrokenLink {
  readonly from: string
  readonly to: string
  readonly toId: string
  readonly urls: string
  readonly error: string
  /** True when messages travel in both directions nevertheless. */
  readonly works: boolean
}

export interface EventHistory {
  readonly links: readonly BrokenLink[]
  /** Empty unless the cluster version is held for etcd members. */
  readonly heldVersion: string
  readonly steps: readonly Step[]
  readonly waits: readonly Wait[]
}

/** `urls`: client URLs of one member; empty text stands for the one that served the page. Empty without an answer. */
export async function readEventHistory(urls: readonly string[]): Promise<EventHistory> {
  const reachable = urls.filter((url) => url === '' || isReachable(url, location.href))
  const read = async (url: string): Promise<EventHistory> => {
    const base = url === '' || url.endsWith('/') ? url : `${url}/`
    return eventHistoryOf(JSON.parse(await fetchText(`${base}quorate/journal`)))
  }
  return Promise.any(reachable.map(read)).catch(() => eventHistoryOf({}))
}

export function eventHistoryOf(page: unknown): EventHistory {
  const member = textOf(page, 'name')
  const broken = listOf(page, 'links').filter((link) => textOf(link, 'dialError') !== '')
  return {
    links: broken.map((link) => ({
      from: member,
      to: textOf(link, 'name') || textOf(link, 'id'),
      toId: textOf(link, 'id'),
      urls: listOf(link, 'urls').join(', '),
      error: textOf(link, 'dialError'),
      works: fieldOf(link, 'works') === true,
    })),
    heldVersion: textOf(page, 'heldVersion'),
    steps: listOf(page, 'steps').map((step) => ({
      atMs: Date.parse(textOf(step, 'time')),
      member,
      text: textOf(step, 'step'),
      details: Object.entries(Object(fieldOf(step, 'fields')) as object)
        .map(([name, value]) => `${name} ${String(value)}`)
        .join(', '),
    })),
    waits: listOf(page, 'waits').map((wait) => ({
      sinceMs: Date.parse(textOf(wait, 'since')),
      member,
      task: textOf(wait, 'task'),
      why: textOf(wait, 'why'),
    })),
  }
}
