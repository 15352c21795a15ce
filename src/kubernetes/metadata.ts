// Reads the metadata of a stored object. Its protobuf field numbers are the same for every kind, so no schema is
// needed.

import { bufferOf, keyOf, recordOf } from '../base/index.ts'
import { MalformedMessage } from '../proto/index.ts'
import { decompressed } from './compression.ts'
import { WireMessage, readEnvelope } from './wire.ts'

/** Metadata of a Kubernetes object. Missing strings are empty. All strings come from users, and are untrusted. */
export interface ObjectMetadata {
  readonly apiVersion: string
  readonly kind: string
  readonly namespace: string
  readonly name: string
  readonly uid: string
  /** Whether `deletionTimestamp` is set. */
  readonly isDeleting: boolean
  readonly finalizers: readonly string[]
  readonly ownerReferences: readonly OwnerReference[]
  /** Field manager with the latest timestamp. Timestamps are whole seconds, so `managerOfChange` is more exact. */
  readonly manager: string | undefined
  readonly managedFields: readonly ManagedFields[]
}

interface OwnerReference {
  readonly apiVersion: string
  readonly uid: string
  readonly kind: string
  readonly name: string
}

interface ManagedFields {
  readonly manager: string
  /** Manager, operation and subresource, which identify an entry. */
  readonly id: string
  readonly timeSeconds: number
  /** Size of the set of fields that the manager owns. */
  readonly fieldsLength: number
}

const OPEN_BRACE = 0x7b

/** Returns undefined for anything but an object in protobuf or JSON, compressed or not. Never throws. */
export function readMetadata(stored: Uint8Array): ObjectMetadata | undefined {
  const value = decompressed(stored)
  try {
    const found = value[0] === OPEN_BRACE ? fromJson(value) : fromProtobuf(value)
    return found && { ...found, manager: latest(found.managedFields).at(-1)?.manager }
  } catch (error) {
    if (error instanceof MalformedMessage || error instanceof SyntaxError) return undefined
    throw error
  }
}

/**
 * Returns the field manager that turned `before` into `after`, or "a or b" if the object leaves it open. Undefined for
 * changes that Kubernetes does not attribute: the start of a deletion, and the removal of fields.
 */
export function managerOfChange(before: ObjectMetadata | undefined, after: ObjectMetadata): string | undefined {
  const old = new Map(before?.managedFields.map((entry) => [entry.id, entry]))
  const gained = after.managedFields.filter(({ id, timeSeconds, fieldsLength }) => {
    const entry = old.get(id)
    return entry === undefined || timeSeconds > entry.timeSeconds || fieldsLength > entry.fieldsLength
  })
  // A manager that changes its own fields again within a second leaves all entries as they are.
  const isRepeat =
    before?.isDeleting === after.isDeleting &&
    old.size === after.managedFields.length &&
    after.managedFields.every(({ id, fieldsLength }) => old.get(id)?.fieldsLength === fieldsLength)
  const candidates = latest(gained.length === 0 && isRepeat ? after.managedFields : gained)
  return [...new Set(candidates.map(({ manager }) => manager))].join(' or ') || undefined
}

function latest(entries: readonly ManagedFields[]): ManagedFields[] {
  const time = entries.reduce((most, { timeSeconds }) => Math.max(most, timeSeconds), -Infinity)
  return entries.filter(({ timeSeconds }) => timeSeconds === time)
}

function fromProtobuf(value: Uint8Array): Omit<ObjectMetadata, 'manager'> | undefined {
  const envelope = readEnvelope(value)
  if (envelope === undefined) return undefined
  const metadata = new WireMessage(envelope.raw).message(1)
  const messages = (field: number): WireMessage[] => metadata.repeated(field).map((bytes) => new WireMessage(bytes))
  return {
    apiVersion: envelope.apiVersion,
    kind: envelope.kind,
    namespace: metadata.text(3),
    name: metadata.text(1),
    uid: metadata.text(5),
    isDeleting: metadata.bytes(9).length > 0,
    finalizers: metadata.repeated(14).map((bytes) => bufferOf(bytes).toString()),
    ownerReferences: messages(13).map((owner) => ({
      apiVersion: owner.text(5),
      uid: owner.text(4),
      kind: owner.text(1),
      name: owner.text(3),
    })),
    managedFields: messages(17).map((entry) => ({
      manager: entry.text(1),
      id: [1, 2, 8].map((field) => keyOf(entry.bytes(field))).join('\0'),
      timeSeconds: Number(entry.message(4).integer(1)),
      fieldsLength: entry.message(7).bytes(1).length,
    })),
  }
}

export const stringOrEmpty = (value: unknown): string => (typeof value === 'string' ? value : '')
export const arrayOrEmpty = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : [])

function fromJson(value: Uint8Array): Omit<ObjectMetadata, 'manager'> | undefined {
  const object = recordOf(JSON.parse(bufferOf(value).toString()))
  const [apiVersion, kind] = [stringOrEmpty(object['apiVersion']), stringOrEmpty(object['kind'])]
  const metadata = recordOf(object['metadata'])
  if (apiVersion === '' || kind === '' || metadata !== object['metadata']) return undefined
  return {
    apiVersion,
    kind,
    namespace: stringOrEmpty(metadata['namespace']),
    name: stringOrEmpty(metadata['name']),
    uid: stringOrEmpty(metadata['uid']),
    isDeleting: stringOrEmpty(metadata['deletionTimestamp']) !== '',
    finalizers: arrayOrEmpty(metadata['finalizers']).map(stringOrEmpty),
    ownerReferences: arrayOrEmpty(metadata['ownerReferences'])
      .map(recordOf)
      .map((owner) => ({
        apiVersion: stringOrEmpty(owner['apiVersion']),
        uid: stringOrEmpty(owner['uid']),
        kind: stringOrEmpty(owner['kind']),
        name: stringOrEmpty(owner['name']),
      })),
    managedFields: arrayOrEmpty(metadata['managedFields'])
      .map(recordOf)
      .map((entry) => ({
        manager: stringOrEmpty(entry['manager']),
        id: ['manager', 'operation', 'subresource'].map((name) => stringOrEmpty(entry[name])).join('\0'),
        timeSeconds: Date.parse(stringOrEmpty(entry['time'])) / 1000 || 0,
        fieldsLength: countNames(entry['fieldsV1']),
      })),
  }
}

/** Counts the JSON nodes at all depths, without recursion. */
function countNames(root: unknown): number {
  const found = [root]
  for (const value of found) for (const child of Object.values(recordOf(value))) found.push(child)
  return found.length
}
