// Searches the names of keys. The browser pages through Inspect.Keys and matches the names itself. So the member needs
// no search API, and the results hold only keys that the user may read.

import { type GatewayClient, USER_READ_TIMEOUT_MS, bytesField, listField } from './gateway.ts'
import { shortKeyText } from './key-text.ts'
import type { PageAddress } from './location.ts'
import { countText } from './words.ts'

const REQUEST_KEYS = 1000
/** Requests after which a search stops, until the user lets it go on. */
const REQUESTS_MAX = 20

export interface KeySearchResult {
  /** KeyEntry messages. */
  readonly entries: readonly unknown[]
  /** First key that was not looked at; empty if there is none. */
  readonly next: string
  readonly note: string
}

/** Lower-cases only ASCII letters. Other bytes are parts of UTF-8 sequences, which a change would corrupt. */
const lowerCase = (bytes: string): string => bytes.replace(/[A-Z]+/g, (letters) => letters.toLowerCase())

/** Returns up to `limit` keys below the prefix that contain all words of the search. */
export async function searchKeys(
  gateway: GatewayClient,
  at: PageAddress,
  limit: number,
  signal: AbortSignal,
): Promise<KeySearchResult> {
  const words = lowerCase(at.search).split(' ')
  const request = { prefix: btoa(at.prefix), limit: REQUEST_KEYS, deleted: at.deleted, serializable: true }
  const entries: unknown[] = []
  let [searched, next] = [0, at.from]
  for (let requests = 0; requests < REQUESTS_MAX; requests++) {
    signal.throwIfAborted()
    const body = await gateway.call('', 'quorate/keys', { ...request, from: btoa(next) }, USER_READ_TIMEOUT_MS)
    next = bytesField(body, 'next')
    for (const entry of listField(body, 'entries')) {
      const key = bytesField(entry, 'key')
      if (entries.length === limit) {
        next = key
        break
      }
      searched++
      const name = lowerCase(key)
      if (words.every((word) => name.includes(word))) entries.push(entry)
    }
    if (next === '' || entries.length === limit) break
  }
  const note = [
    `${countText(entries.length)} found in the names of ${countText(searched)} key${searched === 1 ? '' : 's'}`,
    gateway.isSignedIn ? ' that you may read' : '',
    at.from === '' ? '.' : `, from ${shortKeyText(at.from)} on.`,
    next === '' ? '' : ` Keys from ${shortKeyText(next)} on are not searched yet.`,
    ' Values are not searched.',
  ]
  return { entries, next, note: note.join('') }
}
