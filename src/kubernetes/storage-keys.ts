// Where the API server stores an object, and what else the object needs in order to stay.
//
//   root        directory                       namespace  name
//   /registry/  pods/                           shop/      web-1
//   /registry/  services/specs/                 shop/      web
//   /registry/  example.com/widgets/            shop/      blue      a custom resource
//   /registry/  namespaces/                                shop

import { type Key, keyOf } from '../base/index.js'
import { MalformedMessage } from '../proto/index.js'
import { type ObjectMetadata, readMetadata } from './metadata.js'
import { WireMessage, bufferOf, isEncrypted, readEnvelope } from './wire.js'

export interface StoredObject {
  /** `--etcd-prefix` of the API server, with a slash at its end. */
  readonly root: Key
  /** Prefix of the keys of this kind, without the root. */
  readonly directory: string
  /** As in the key; empty for an object without one. */
  readonly namespace: string
  /** Key of the CustomResourceDefinition of a custom resource. */
  readonly definition: Key | undefined
  /** Undefined if the API server has encrypted the value. */
  readonly metadata: ObjectMetadata | undefined
}

/** The ties between a claim and its volume. Texts that an object lacks are empty. */
export interface Binding {
  /** Set in a bound PersistentVolumeClaim. */
  readonly volumeName: string
  /** Set in a bound PersistentVolume. */
  readonly claim: { readonly namespace: string; readonly name: string; readonly uid: string }
  /** Whether a PersistentVolume and its storage are deleted with the claim. */
  readonly isDeletedWithClaim: boolean
}

export const Directory = {
  claims: 'persistentvolumeclaims/',
  definitions: 'apiextensions.k8s.io/customresourcedefinitions/',
  namespaces: 'namespaces/',
  volumes: 'persistentvolumes/',
} as const

const OPEN_BRACE = 0x7b
/** Built-in groups whose keys look like those of custom resources. */
const BUILT_IN = /^api(?:extensions|registration)\.k8s\.io\//

/** Returns undefined unless `value` is an object under the key that an API server gives it. Never throws. */
export function storedObjectOf(key: Key, value: Uint8Array): StoredObject | undefined {
  const metadata = readMetadata(value)
  const root = metadata === undefined ? encryptedRootOf(key, value) : rootOf(key, metadata)
  const directory = root === undefined ? undefined : directoryOf(key.slice(root.length))
  if (root === undefined || directory === undefined) return undefined
  const rest = key.slice(root.length + directory.length).split('/')
  if (rest.length > 2) return undefined
  const [group, plural] = directory.split('/') as [string, string]
  const isCustom =
    group.includes('.') && !BUILT_IN.test(directory) && (metadata === undefined || value[0] === OPEN_BRACE)
  const definition = isCustom ? (`${root}${Directory.definitions}${plural}.${group}` as Key) : undefined
  return { root: root as Key, directory, namespace: rest.length === 2 ? rest[0]! : '', definition, metadata }
}

/** Returns the directory of a key without its root. */
export const directoryOf = (path: string): string | undefined =>
  /^(?:(?:services|[^/.]*\.[^/]*)\/[^/]+|[^/]+)\//.exec(path)?.[0]

export const objectKey = (root: Key, directory: string, namespace: string, name: string): Key =>
  `${root}${directory}${namespace === '' ? '' : `${namespace}/`}${keyOf(Buffer.from(name))}` as Key

/** An encrypted value does not tell where the root ends. It has one level unless it ends with "/registry/". */
const encryptedRootOf = (key: Key, value: Uint8Array): string | undefined =>
  isEncrypted(value) ? (/^.*?\/registry\//.exec(key) ?? /^\/[^/]+\//.exec(key))?.[0] : undefined

function rootOf(key: Key, { apiVersion, namespace, name, uid }: ObjectMetadata): string | undefined {
  const tail = objectKey('/' as Key, '', namespace, name)
  if (uid === '' || name === '' || !key.endsWith(tail)) return undefined
  const levels = key.slice(0, -tail.length).split('/').slice(0, -1)
  const above = levels.at(-1)
  if (above === 'services' || (above?.includes('.') === true && apiVersion.startsWith(`${above}/`))) levels.pop()
  return levels.length === 0 ? undefined : `${levels.join('/')}/`
}

/** Reads a PersistentVolume or a PersistentVolumeClaim; undefined if it is unreadable. Never throws. */
export function readBinding(value: Uint8Array): Binding | undefined {
  try {
    const envelope = readEnvelope(value)
    if (envelope === undefined) return bindingOfJson(JSON.parse(bufferOf(value).toString()))
    const spec = new WireMessage(envelope.raw).message(2)
    const isVolume = envelope.kind === 'PersistentVolume'
    const claim = isVolume ? spec.message(4) : new WireMessage(new Uint8Array(0))
    return {
      volumeName: isVolume ? '' : spec.text(3),
      claim: { namespace: claim.text(2), name: claim.text(3), uid: claim.text(4) },
      isDeletedWithClaim: isVolume && spec.text(5) === 'Delete',
    }
  } catch (error) {
    if (error instanceof MalformedMessage || error instanceof SyntaxError) return undefined
    throw error
  }
}

function bindingOfJson(object: unknown): Binding {
  const text = (...path: string[]): string => {
    const found = path.reduce((at, name) => (at as Record<string, unknown> | null | undefined)?.[name], object)
    return typeof found === 'string' ? found : ''
  }
  const claim = (name: string): string => text('spec', 'claimRef', name)
  return {
    volumeName: text('spec', 'volumeName'),
    claim: { namespace: claim('namespace'), name: claim('name'), uid: claim('uid') },
    isDeletedWithClaim: text('spec', 'persistentVolumeReclaimPolicy') === 'Delete',
  }
}
