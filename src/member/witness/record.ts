// The witness's record in its store: one small JSON object.
//
//   {"quorateWitness":1,"url":"s3://b/p","cluster":"cdf81819","id":1739,"term":4,"holder":"free","index":812,"nonce":90}
//
// `holder` is a member ID in hex, `free` or `new`.

import {
  type ClusterId,
  NO_INDEX,
  NO_TERM,
  clusterId,
  hexId,
  index,
  isHexId,
  memberId,
  parseFields,
  term,
} from '../../base/index.js'
import { type RecordRead, type WitnessRecord, drawRecordNumber } from '../../core/raft/index.js'
import type { Random, WitnessStore } from '../../env/index.js'

const RECORD = 'witness'
const FORMAT = 1

export function encodeRecord(record: WitnessRecord, url: string): Uint8Array {
  const { id, term, index, nonce } = record
  const holder = typeof record.holder === 'string' ? record.holder : hexId(record.holder)
  const fields = { quorateWitness: FORMAT, url, cluster: hexId(record.clusterId), id, term, holder, index, nonce }
  return Buffer.from(`${JSON.stringify(fields)}\n`)
}

/** Returns undefined for anything but a record of this format. */
export function decodeRecord(bytes: Uint8Array): (WitnessRecord & { readonly url: string }) | undefined {
  const { quorateWitness, url, cluster, holder, ...numbers } = parseFields(new TextDecoder().decode(bytes))
  const { id, term: ofTerm, index: at, nonce } = numbers
  if (quorateWitness !== FORMAT || !isHexId(cluster) || !isCount(ofTerm) || !isCount(at)) return undefined
  if (typeof url !== 'string' || !isCount(id) || !isCount(nonce) || id === 0 || nonce === 0) return undefined
  const record = { url, clusterId: clusterId(BigInt(`0x${cluster}`)), id, term: term(ofTerm), index: index(at), nonce }
  if (holder === 'free' || holder === 'new') return { ...record, holder }
  return isHexId(holder) ? { ...record, holder: memberId(BigInt(`0x${holder}`)) } : undefined
}

/** The limit leaves room for the 1 that a heartbeat adds to a nonce. */
export const isCount = (value: unknown): value is number =>
  typeof value === 'number' && Number.isInteger(value) && value >= 0 && value < Number.MAX_SAFE_INTEGER

/** @throws Error also if the object is not a record. It may be somebody else's, so it is never overwritten. */
export async function readRecord(store: WitnessStore, signal: AbortSignal): Promise<RecordRead> {
  const object = await store.read(RECORD, signal)
  if (object === undefined) return { tag: undefined, record: undefined }
  const record = decodeRecord(object.bytes)
  // A copy from another location grants nothing: the partner may still use the original.
  if (record !== undefined) return { tag: object.tag, record: record.url === store.url ? record : undefined }
  throw new Error(`${store.url}/${RECORD} is not a record that this release can read; choose another prefix`)
}

export const swapRecord = (
  store: WitnessStore,
  tag: string | undefined,
  record: WitnessRecord,
  signal: AbortSignal,
): Promise<boolean> => store.swap(RECORD, tag, encodeRecord(record, store.url), signal)

/** Replaces the record by one for which no member has a ticket. Resolves with false if another write came between. */
export async function voidRecord(
  store: WitnessStore,
  cluster: ClusterId,
  random: Random,
  signal: AbortSignal,
): Promise<boolean> {
  const { tag } = await readRecord(store, signal)
  const [id, nonce] = [drawRecordNumber(random), drawRecordNumber(random)]
  return swapRecord(
    store,
    tag,
    { clusterId: cluster, id, term: NO_TERM, holder: 'new', index: NO_INDEX, nonce },
    signal,
  )
}
