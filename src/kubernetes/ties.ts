// Reads what ties an object to others besides its owner references: volumes, addresses and node ports.

import type { Key } from '../base/index.js'
import { MalformedMessage } from '../proto/index.js'
import { decompressed } from './compression.js'
import { listOf, objectOf, textOf } from './metadata.js'
import { Directory, objectKey } from './storage-keys.js'
import { WireMessage, bufferOf, readEnvelope } from './wire.js'

export interface Ties {
  /** Of a claim: the key of its volume. */
  readonly volume?: Key
  /** Of a volume: its claim. The uid is empty if the volume is only reserved for that name. */
  readonly claim?: { readonly key: Key; readonly namespace: string; readonly name: string; readonly uid: string }
  /** Of a volume: whether it and its storage are deleted with the claim. */
  readonly isDeletedWithClaim?: boolean
  /** Of a Service: its cluster IPs and its node ports, which no other Service may have. */
  readonly addresses?: readonly string[]
  readonly nodePorts?: readonly number[]
  /** Of an IPAddress: the key of its parent, if that is a Service. */
  readonly service?: Key
}

/** A message in either format. A field has a number in protobuf and a name in JSON. Missing fields are empty. */
interface Fields {
  text(number: number, name: string): string
  texts(number: number, name: string): string[]
  integer(number: number, name: string): number
  message(number: number, name: string): Fields
  messages(number: number, name: string): Fields[]
}

const NO_TIES: Ties = {}

const READERS: ReadonlyMap<string, (spec: Fields, root: Key) => Ties> = new Map([
  [Directory.addresses, tiesOfAddress],
  [Directory.claims, tiesOfClaim],
  [Directory.services, tiesOfService],
  [Directory.volumes, tiesOfVolume],
])

/** Returns undefined for an object of these four kinds that is unreadable. Never throws; `value` is borrowed. */
export function readTies(root: Key, directory: string, value: Uint8Array): Ties | undefined {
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

function tiesOfClaim(spec: Fields, root: Key): Ties {
  const name = spec.text(3, 'volumeName')
  return name === '' ? NO_TIES : { volume: objectKey(root, Directory.volumes, '', name) }
}

function tiesOfVolume(spec: Fields, root: Key): Ties {
  const claim = spec.message(4, 'claimRef')
  const [namespace, name, uid] = [claim.text(2, 'namespace'), claim.text(3, 'name'), claim.text(4, 'uid')]
  if (name === '') return NO_TIES
  return {
    claim: { key: objectKey(root, Directory.claims, namespace, name), namespace, name, uid },
    isDeletedWithClaim: uid !== '' && spec.text(5, 'persistentVolumeReclaimPolicy') === 'Delete',
  }
}

function tiesOfService(spec: Fields): Ties {
  const addresses = [spec.text(3, 'clusterIP'), ...spec.texts(18, 'clusterIPs')]
  const ports = spec.messages(1, 'ports').map((port) => port.integer(5, 'nodePort'))
  return {
    addresses: [...new Set(addresses)].filter((address) => address !== '' && address !== 'None'),
    nodePorts: [...new Set([...ports, spec.integer(12, 'healthCheckNodePort')])].filter((port) => port !== 0),
  }
}

function tiesOfAddress(spec: Fields, root: Key): Ties {
  const parent = spec.message(1, 'parentRef')
  if (parent.text(1, 'group') !== '' || parent.text(2, 'resource') !== 'services') return NO_TIES
  return { service: objectKey(root, Directory.services, parent.text(3, 'namespace'), parent.text(4, 'name')) }
}

const ofProtobuf = (message: WireMessage): Fields => ({
  text: (number) => message.text(number),
  texts: (number) => message.repeated(number).map((bytes) => bufferOf(bytes).toString()),
  integer: (number) => Number(message.integer(number)),
  message: (number) => ofProtobuf(message.message(number)),
  messages: (number) => message.repeated(number).map((bytes) => ofProtobuf(new WireMessage(bytes))),
})

function ofJson(value: unknown): Fields {
  const object = objectOf(value)
  return {
    text: (_, name) => textOf(object[name]),
    texts: (_, name) => listOf(object[name]).map(textOf),
    integer: (_, name) => (typeof object[name] === 'number' ? object[name] : 0),
    message: (_, name) => ofJson(object[name]),
    messages: (_, name) => listOf(object[name]).map(ofJson),
  }
}
