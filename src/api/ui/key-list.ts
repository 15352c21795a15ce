// One page of the keys below a prefix, or of the results of a search, with their leases and the holders of locks.

import { element, linkTo, tableRow } from './dom.ts'
import {
  type GatewayClient,
  USER_READ_TIMEOUT_MS,
  bytesField,
  fieldOf,
  listField,
  numberField,
  textField,
} from './gateway.ts'
import { type KeySearchResult, searchKeys } from './key-search.ts'
import { keyText, parseUrlText, shortKeyText } from './key-text.ts'
import { type PageAddress, parseAddress } from './location.ts'
import { bytesText, countText } from './words.ts'

const PAGE_KEYS = 50

export interface KeyPage {
  readonly rows: readonly HTMLElement[]
  /** Start of the next page; empty on the last one. */
  readonly next: string
  readonly note: string
}

/** Returns a lease ID of the gateway as etcdctl prints it; empty for none. */
export const leaseText = (id: string): string => (id === '' ? '' : BigInt.asUintN(64, BigInt(id)).toString(16))

export async function readKeyPage(gateway: GatewayClient, at: PageAddress, signal: AbortSignal): Promise<KeyPage> {
  const { prefix, search, deleted, from } = at
  const found = await (search === '' ? readLevel(gateway, at) : searchKeys(gateway, at, PAGE_KEYS, signal))
  const meant = found.entries.length === 0 && search + from === '' ? await otherReadings(gateway, at) : []
  if (meant.length > 0) {
    const rows = meant.map((other) => tableRow(linkTo(shortKeyText(other), { prefix: other, deleted }), '', ''))
    return { rows, next: '', note: 'No keys. Did you mean this prefix?' }
  }
  const entries = found.entries.map((entry) => ({
    entry,
    key: bytesField(entry, 'key'),
    lease: leaseText(textField(entry, 'lease')),
  }))
  // A client that wants a lock or a leadership puts the key NAME/LEASE.
  const queued = entries.filter(({ key, lease }) => lease !== '' && key.endsWith(`/${lease}`))
  // Show no lock holder for search results, because they may belong to different locks.
  const first = search === '' ? queued[0] : undefined
  const holder = first && (await oldestBelow(gateway, first.key.slice(0, -first.lease.length)))
  const rows = entries.map((one) => {
    const { entry, key, lease } = one
    const name = shortKeyText(key.slice(prefix.lastIndexOf('/') + 1) || key)
    if (fieldOf(entry, 'is_prefix') === true) return tableRow(linkTo(name, { prefix: key, deleted }), '', '')
    const isDeleted = fieldOf(entry, 'deleted') === true
    const role =
      !queued.includes(one) || holder === undefined ? '' : key === holder ? ', holds the lock' : ', waits for the lock'
    const note = element('small', '', isDeleted ? 'deleted' : lease && `lease ${lease}${role}`)
    const title = element('span', '', linkTo(name, { prefix, search, deleted, from, key }), note)
    return tableRow(
      title,
      isDeleted ? '' : bytesText(numberField(entry, 'size_bytes')),
      countText(numberField(entry, 'mod_revision')),
    )
  })
  return { rows, next: found.next, note: found.note }
}

async function readLevel(gateway: GatewayClient, { prefix, from, deleted }: PageAddress): Promise<KeySearchResult> {
  const range = { prefix: btoa(prefix), from: btoa(from), limit: PAGE_KEYS }
  const request = { ...range, folded: true, deleted, serializable: true }
  const body = await gateway.call('', 'quorate/keys', request, USER_READ_TIMEOUT_MS)
  const entries = listField(body, 'entries')
  return { entries, next: bytesField(body, 'next'), note: entries.length === 0 ? 'No keys.' : '' }
}

/**
 * Returns the prefixes with keys that the user may have meant by `%XX`: a real name that was put into the URL as it is,
 * or a name that a command has printed with escapes.
 */
async function otherReadings(gateway: GatewayClient, at: PageAddress): Promise<string[]> {
  const readings = new Set([
    parseAddress(location.hash.replaceAll('%', '%25')).prefix,
    parseUrlText(keyText(at.prefix)),
  ])
  readings.delete(at.prefix)
  const ifUsed = async (prefix: string): Promise<string[]> =>
    (await readLevel(gateway, { ...at, prefix }).catch(() => undefined))?.entries.length ? [prefix] : []
  return (await Promise.all([...readings].map(ifUsed))).flat()
}

/** Returns the key that was created first; undefined if the user may not read all keys below `prefix`. */
async function oldestBelow(gateway: GatewayClient, prefix: string): Promise<string | undefined> {
  const range = { key: btoa(prefix), range_end: btoa(`${prefix.slice(0, -1)}0`), serializable: true }
  const request = { ...range, sort_target: 'CREATE', sort_order: 'ASCEND', limit: 1, keys_only: true }
  const body = await gateway.call('', 'kv/range', request).catch(() => undefined)
  return body === undefined ? undefined : bytesField(listField(body, 'kvs')[0], 'key')
}
