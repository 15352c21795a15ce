// Reads /quorate/journal of a member: what it does by itself and waits for, and the state of its links.

import type { ClientOptions } from '../../../client/index.js'
import type { EventHistoryBody, LinksPage } from '../../../server/index.js'
import { fetchPage } from '../../../net/index.js'
import { plainText } from './format.js'

export type Step = EventHistoryBody['steps'][number]
export type Wait = EventHistoryBody['waits'][number]
export type Link = NonNullable<LinksPage['links']>[number]
export type MemberPage = EventHistoryBody & LinksPage

/** Undefined without such a page, as at an etcd member, and for socket files. Never rejects. */
export const eventHistoryAt = async (
  endpoint: string,
  tls: ClientOptions['tls'],
  timeoutMs: number,
): Promise<MemberPage | undefined> => {
  const value = await jsonAt(endpoint, '/quorate/journal', tls, timeoutMs)
  return value === undefined ? undefined : pageOf(value)
}

/** Tells whether the member has a leader and serves reads, which needs no user. Alarms do not count. Never rejects. */
export const isHealthyAt = async (endpoint: string, tls: ClientOptions['tls'], timeoutMs: number): Promise<boolean> =>
  recordOf(await jsonAt(endpoint, '/health?exclude=NOSPACE&exclude=CORRUPT', tls, timeoutMs))['health'] === 'true'

const jsonAt = async (
  endpoint: string,
  path: string,
  tls: ClientOptions['tls'],
  timeoutMs: number,
): Promise<unknown> => {
  const base = /^https?:\/\//.test(endpoint) ? endpoint : `${tls === undefined ? 'http' : 'https'}://${endpoint}`
  if (/^unixs?:/i.test(endpoint) || !URL.canParse(base)) return undefined
  const { ca, cert, key, skipVerify } = tls ?? {}
  const options = { ca, cert, key, rejectUnauthorized: skipVerify !== true }
  try {
    const { status, body } = await fetchPage(base, path, timeoutMs, options)
    return status === 200 ? JSON.parse(body) : undefined
  } catch {
    return undefined
  }
}

/** Takes what has the right form: the page may be that of another release. */
export const pageOf = (value: unknown): MemberPage => {
  const { name, id, steps, waits, links, heldVersion } = recordOf(value)
  return {
    name: textOf(name),
    id: textOf(id),
    steps: listOf(steps).map(({ time, step, fields }) => ({
      time: textOf(time),
      step: textOf(step),
      fields: Object.fromEntries(Object.entries(recordOf(fields)).map(([key, text]) => [textOf(key), textOf(text)])),
    })),
    waits: listOf(waits).map(({ since, task, why }) => ({
      since: textOf(since),
      task: textOf(task),
      why: textOf(why),
    })),
    ...(Array.isArray(links) && { links: listOf(links).map(linkOf) }),
    ...(textOf(heldVersion) !== '' && { heldVersion: textOf(heldVersion) }),
  }
}

const linkOf = (link: Readonly<Record<string, unknown>>): Link => {
  const { id, name, urls, isEtcd, works, dialError, detour, dialsUs } = link
  return {
    id: textOf(id),
    name: textOf(name),
    urls: Array.isArray(urls) ? urls.map(textOf) : [],
    isEtcd: isEtcd === true,
    works: works === true,
    dialsUs: dialsUs === true,
    dialError: textOf(dialError),
    detour: textOf(detour),
  }
}

const recordOf = (value: unknown): Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null ? (value as Readonly<Record<string, unknown>>) : {}
const listOf = (value: unknown): Readonly<Record<string, unknown>>[] =>
  Array.isArray(value) ? value.map(recordOf) : []
const textOf = (value: unknown): string => (typeof value === 'string' ? plainText(value) : '')
