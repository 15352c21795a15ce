// Reads what ties an object to others besides its owner references: volumes, addresses and node ports.

import { type Key, bufferOf, recordOf } from '../base/index.ts'
import { MalformedMessage } from '../proto/index.ts'
import { decompressed } from './compression.ts'
import { arrayOrEmpty, stringOrEmpty } from './metadata.ts'
import { ResourceDirectory, objectKey } from './storage-keys.ts'
import { WireMessage, readEnvelope } from './wire.ts'

export interface ObjectBindings {
  /** Key of the volume to which a PersistentVolumeClaim is bound. */
  readonly volume?: Key
  /** The claim of a PersistentVolume. The uid is empty if the volume is only reserved for a claim of that name. */
  readonly claim?: { readonly key: Key; readonly namespace: string; readonly name: string; readonly uid: string }
  /** Whether a PersistentVolume and its storage are deleted with its claim. */
  readonly isDeletedWithClaim?: boolean
  /** Cluster IPs and node ports of a Service, which no other Service may have. */
  readonly addresses?: readonly string[]
  readonly nodePorts?: readonly number[]
  /** Key of the Service to which an IPAddress belongs. */
  readonly service?: Key
}

/** Reads a message's fields from protobuf, by number, or from JSON, by name. Missing fields are empty. */
interface Fields {
  text(number: number, name: string): string
  texts(number: number, name: string): string[]
  integer(number: number, name: string): number
  message(number: number, name: string): Fields
  messages(number: number, name: string): Fields[]
}

const NO_TIES: ObjectBindings = {}

const READERS: ReadonlyMap<string, (spec: Fields, root: Key) => ObjectBindings> = new Map([
  [ResourceDirectory.addresses, tiesOfAddress],
  [ResourceDirectory.claims, tiesOfClaim],
  [ResourceDirectory.services, tiesOfService],
  [ResourceDirectory.volumes, tiesOfVolume],
])

/**
 * Reads the ties of an object. Undefined if its kind is in `READERS` but it cannot be decoded. Never throws; `value` is
 * borrowed.
 */
export function readObjectBindings(root: Key, directory: string, value: Uint8Array): ObjectBindings | undefined {
  const read = READERS.get(directory)
  if (read === undefined) return NO_TIES
  try {
    const content = decompressed(value)
    const envelope = readEnvelope(content)
    const object = envelope
      ? ofProtobuf(new WireMessage(envelope.raw))
      : ofJson(JSON.parse(bufferOf(content).toString()))
    return read(object.message(2, 'spec'), root)
  } catch (error) {
    if (error instanceof MalformedMessage || error instanceof SyntaxError) return undefined
    throw error
  }
}

function tiesOfClaim(spec: Fields, root: Key): ObjectBindings {
  const name = spec.text(3, 'volumeName')
  return name === '' ? NO_TIES : { volume: objectKey(root, ResourceDirectory.volumes, '', name) }
}

function tiesOfVolume(spec: Fields, root: Key): ObjectBindings {
  const claim = spec.message(4, 'claimRef')
  const [namespace, name, uid] = [claim.text(2, 'namespace'), claim.text(3, 'name'), claim.text(4, 'uid')]
  if (name === '') return NO_TIES
  return {
    claim: { key: objectKey(root, ResourceDirectory.claims, namespace, name), namespace, name, uid },
    isDeletedWithClaim: uid !== '' && spec.text(5, 'persistentVolumeReclaimPolicy') === 'Delete',
  }
}

function tiesOfService(spec: Fields): ObjectBindings {
  const addresses = [spec.text(3, 'clusterIP'), ...spec.texts(18, 'clusterIPs')]
  const ports = spec.messages(1, 'ports').map((port) => port.integer(5, 'nodePort'))
  return {
    addresses: [...new Set(addresses)].filter((address) => address !== '' && address !== 'None'),
    nodePorts: [...new Set([...ports, spec.integer(12, 'healthCheckNodePort')])].filter((port) => port !== 0),
  }
}

function tiesOfAddress(spec: Fields, root: Key): ObjectBindings {
  const parent = spec.message(1, 'parentRef')
  if (parent.text(1, 'group') !== '' || parent.text(2, 'resource') !== 'services') return NO_TIES
  return { service: objectKey(root, ResourceDirectory.services, parent.text(3, 'namespace'), parent.text(4, 'name')) }
}

const ofProtobuf = (message: WireMessage): Fields => ({
  text: (number) => message.text(number),
  texts: (number) => message.repeated(number).map((bytes) => bufferOf(bytes).toString()),
  integer: (number) => Number(message.integer(number)),
  message: (number) => ofProtobuf(message.message(number)),
  messages: (number) => message.repeated(number).map((bytes) => ofProtobuf(new WireMessage(bytes))),
})

function ofJson(value: unknown): Fields {
  const object = recordOf(value)
  return {
    text: (_, name) => stringOrEmpty(object[name]),
    texts: (_, name) => arrayOrEmpty(object[name]).map(stringOrEmpty),
    integer: (_, name) => (typeof object[name] === 'number' ? object[name] : 0),
    message: (_, name) => ofJson(object[name]),
    messages: (_, name) => arrayOrEmpty(object[name]).map(ofJson),
  }
}
