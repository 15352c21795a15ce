// The witness's record in its store: one small JSON object.
//
//   {"quorateWitness":1,"url":"s3://b/p","cluster":"cdf81819","owner":"1769882400-8e9e05c52164694d",
//    "id":1739,"term":4,"holder":"free","index":812,"nonce":90}
//
// `holder` is a member ID in hex, `free` or `new`. In a store that needs marks, `"marks":{"ID":"ETAG",...}` follows.
// The mark of a member is the object `mark-ID`, which holds a random number.

import {
  EARLIER_HISTORY,
  type MemberId,
  NO_INDEX,
  NO_TERM,
  clusterId,
  hexId,
  index,
  isHexId,
  memberId,
  namesDiffer,
  parseFields,
  parseHistoryName,
  term,
} from '../../base/index.ts'
import { type Marks, type RecordRead, type WitnessRecord, drawRecordNumber } from '../../core/raft/index.ts'
import type { Random, WitnessStore } from '../../env/index.ts'

const RECORD = 'witness'
const FORMAT = 1

export function encodeRecord(record: WitnessRecord, url: string): Uint8Array {
  const { owner, id, term, index, nonce, marks } = record
  const holder = typeof record.holder === 'string' ? record.holder : hexId(record.holder)
  const fields = {
    quorateWitness: FORMAT,
    url,
    cluster: hexId(record.clusterId),
    owner,
    id,
    term,
    holder,
    index,
    nonce,
    marks,
  }
  return Buffer.from(`${JSON.stringify(fields)}\n`)
}

/** Returns undefined for anything but a record of this format. */
export function decodeRecord(bytes: Uint8Array): (WitnessRecord & { readonly url: string }) | undefined {
  const { quorateWitness, url, cluster, owner, holder, marks, ...numbers } = parseFields(
    new TextDecoder().decode(bytes),
  )
  const { id, term: ofTerm, index: at, nonce } = numbers
  if (quorateWitness !== FORMAT || !isHexId(cluster) || !isCount(ofTerm) || !isCount(at)) return undefined
  if (typeof url !== 'string' || !isCount(id) || !isCount(nonce) || id === 0 || nonce === 0) return undefined
  if (owner !== parseHistoryName(owner) || (marks !== undefined && !areMarks(marks))) return undefined
  const record = {
    url,
    clusterId: clusterId(BigInt(`0x${cluster}`)),
    owner: parseHistoryName(owner),
    id,
    term: term(ofTerm),
    index: index(at),
    nonce,
    ...(marks && { marks }),
  }
  if (holder === 'free' || holder === 'new') return { ...record, holder }
  return isHexId(holder) ? { ...record, holder: memberId(BigInt(`0x${holder}`)) } : undefined
}

function areMarks(value: unknown): value is Marks {
  const entries = typeof value === 'object' && value !== null ? Object.entries(value) : []
  return entries.length === 2 && entries.every(([id, tag]) => isHexId(id) && typeof tag === 'string')
}

/** The limit leaves room for the 1 that a heartbeat adds to a nonce. */
export const isCount = (value: unknown): value is number =>
  typeof value === 'number' && Number.isInteger(value) && value >= 0 && value < Number.MAX_SAFE_INTEGER

/** @throws Error also if the object is not a record. It may be somebody else's, so it is never overwritten. */
export async function readRecord(store: WitnessStore, signal: AbortSignal): Promise<RecordRead> {
  const object = await store.read(RECORD, signal)
  if (object === undefined) return { tag: undefined, record: undefined, ageMs: 0 }
  const record = decodeRecord(object.bytes)
  // A copy from another location grants nothing: the partner may still use the original.
  if (record !== undefined)
    return { tag: object.tag, record: record.url === store.url ? record : undefined, ageMs: object.ageMs }
  throw new Error(`${store.url}/${RECORD} is not a record that this release can read; choose another prefix`)
}

export const swapRecord = (
  store: WitnessStore,
  tag: string | undefined,
  record: WitnessRecord,
  signal: AbortSignal,
): Promise<boolean> => store.swap(RECORD, tag, encodeRecord(record, store.url), signal)

const markName = (member: MemberId): string => `mark-${hexId(member)}`

export async function readMarks(
  store: WitnessStore,
  members: readonly MemberId[],
  signal: AbortSignal,
): Promise<Marks> {
  const objects = await Promise.all(members.map((member) => store.read(markName(member), signal)))
  return Object.fromEntries(members.map((member, i) => [hexId(member), objects[i]?.tag]))
}

/** The content is new each time, or an earlier tag could come back and hide a claim. */
export const swapMark = (
  store: WitnessStore,
  { member, tag }: { readonly member: MemberId; readonly tag: string | undefined },
  random: Random,
  signal: AbortSignal,
): Promise<boolean> => store.swap(markName(member), tag, Buffer.from(`${drawRecordNumber(random)}\n`), signal)

/**
 * Replaces the record by one for which no member has a ticket, unless it is another cluster's. Resolves with false if
 * another write came between.
 */
export async function voidRecord(
  store: WitnessStore,
  cluster: Pick<WitnessRecord, 'clusterId' | 'owner'>,
  random: Random,
  signal: AbortSignal,
): Promise<boolean> {
  const { tag, record } = await readRecord(store, signal)
  // In doubt it counts as this cluster's: a record that stays would let the former partner serve.
  if (record && (record.clusterId !== cluster.clusterId || namesDiffer(record.owner, cluster.owner))) return true
  const owner = record?.owner ?? cluster.owner ?? EARLIER_HISTORY
  const [id, nonce] = [drawRecordNumber(random), drawRecordNumber(random)]
  return swapRecord(store, tag, { ...cluster, owner, id, term: NO_TERM, holder: 'new', index: NO_INDEX, nonce }, signal)
}
