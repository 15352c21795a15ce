// The address of what the page shows. It is in the URL's fragment, so that links, reloads and the back button work:
//
//   #cluster     #space?prefix=/a/     #keys?prefix=/a/&search=web&key=/a/web&revision=7&against=5

import { parseUrlText, urlText } from './key-text.ts'

export const VIEWS = ['cluster', 'space', 'keys'] as const

export interface PageAddress {
  readonly view: (typeof VIEWS)[number]
  readonly prefix: string
  /** Words that listed keys must contain; empty lists one level of the prefix. */
  readonly search: string
  /** Whether deleted keys are listed. */
  readonly deleted: boolean
  /** Start of the list; empty on its first page. */
  readonly from: string
  /** The key whose details are open; empty for none. */
  readonly key: string
  /** The key is shown as of this revision; 0 for its newest. */
  readonly revision: number
  /** Revision to compare the shown value with; 0 for the key's previous revision. */
  readonly against: number
}

/** Parses a URL fragment. Never fails: unknown or malformed parts get their defaults. */
export function parseAddress(fragment: string): PageAddress {
  const [, name = '', query = ''] = /^#?(?:(\w+)(?:\?|$))?(.*)/s.exec(fragment) ?? []
  const fields = new Map(query.split('&').map((field) => [field.split('=', 1)[0], field.replace(/^[^=]*=?/, '')]))
  const bytes = (field: string): string => parseUrlText(fields.get(field) ?? '')
  const count = (field: string): number => (/^\d{1,15}$/.test(bytes(field)) ? Number(bytes(field)) : 0)
  return {
    view: VIEWS.find((view) => view === name) ?? 'cluster',
    prefix: bytes('prefix'),
    search: bytes('search'),
    deleted: bytes('deleted') === '1',
    from: bytes('from'),
    key: bytes('key'),
    revision: count('revision'),
    against: count('against'),
  }
}

const FIELDS = ['prefix', 'search', 'deleted', 'from', 'key', 'revision', 'against'] as const

/** Formats an address as a URL fragment. Fields with default values are omitted, and the view defaults to `keys`. */
export function toUrlFragment(address: Partial<PageAddress>): string {
  const fields = FIELDS.flatMap((field) => {
    const value = address[field]
    return value ? `${field}=${typeof value === 'string' ? urlText(value) : Number(value)}` : []
  })
  return `#${address.view ?? 'keys'}${fields.length === 0 ? '' : `?${fields.join('&')}`}`
}
