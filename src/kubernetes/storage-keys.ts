// The keys under which the API server stores an object, and those of the namespace and definition that it depends on.
//
//   root        directory                       namespace  name
//   /registry/  pods/                           shop/      web-1
//   /registry/  services/specs/                 shop/      web
//   /registry/  example.com/widgets/            shop/      blue      a custom resource
//   /registry/  namespaces/                                shop

import { type Key, keyOf } from '../base/index.ts'
import { decompressed } from './compression.ts'
import { hasKubernetesMagic } from './formats.ts'
import { type ObjectMetadata, readMetadata } from './metadata.ts'

export interface StoredObject {
  /** `--etcd-prefix` of the API server, with a slash at its end. */
  readonly root: Key
  /** Prefix of the keys of this kind, without the root. */
  readonly directory: string
  /** The namespace in the key; empty for a cluster-scoped object. */
  readonly namespace: string
  /** Key of the CustomResourceDefinition of a custom resource. */
  readonly definition: Key | undefined
  /** Undefined if the value cannot be read, as when the API server has encrypted it. */
  readonly metadata: ObjectMetadata | undefined
}

export const ResourceDirectory = {
  addresses: 'ipaddresses/',
  claims: 'persistentvolumeclaims/',
  definitions: 'apiextensions.k8s.io/customresourcedefinitions/',
  endpoints: 'services/endpoints/',
  namespaces: 'namespaces/',
  services: 'services/specs/',
  volumes: 'persistentvolumes/',
} as const

/** Kinds whose directory is not named after their resource (SpecialDefaultResourcePrefixes of kube-apiserver). */
const SPECIAL_DIRECTORIES: ReadonlyMap<string, string> = new Map([
  ['Endpoints', ResourceDirectory.endpoints],
  ['Ingress', 'ingress/'],
  ['Node', 'minions/'],
  ['ReplicationController', 'controllers/'],
  ['Service', ResourceDirectory.services],
])

const OPEN_BRACE = 0x7b
/** Built-in groups whose keys look like those of custom resources. */
const BUILT_IN = /^api(?:extensions|registration)\.k8s\.io\//

/**
 * Parses the key and metadata of a Kubernetes object. Undefined unless the key fits the stored object. Never throws.
 */
export function storedObjectOf(key: Key, stored: Uint8Array): StoredObject | undefined {
  const value = decompressed(stored)
  const metadata = readMetadata(value)
  const root = metadata === undefined ? guessedRootOf(key, stored) : rootOf(key, metadata)
  const directory = root === undefined ? undefined : resourceDirectoryOf(key.slice(root.length))
  if (root === undefined || directory === undefined) return undefined
  const rest = key.slice(root.length + directory.length).split('/')
  if (rest.length > 2) return undefined
  const [group, plural] = directory.split('/') as [string, string]
  const isCustom =
    group.includes('.') && !BUILT_IN.test(directory) && (metadata === undefined || value[0] === OPEN_BRACE)
  const definition = isCustom ? (`${root}${ResourceDirectory.definitions}${plural}.${group}` as Key) : undefined
  return { root: root as Key, directory, namespace: rest.length === 2 ? rest[0]! : '', definition, metadata }
}

/** Returns the directory, such as `pods/`, at the start of `path`, which is a key with its root removed. */
export const resourceDirectoryOf = (path: string): string | undefined =>
  /^(?:(?:services|[^/.]*\.[^/]*)\/[^/]+|[^/]+)\//.exec(path)?.[0]

/** Returns the directories that may hold a kind, by its name alone. The plural of a custom resource is a guess. */
export function directoriesOfKind(apiVersion: string, kind: string): string[] {
  const name = kind.toLowerCase()
  const plurals = [name, `${name}s`, `${name}es`, name.replace(/y$/, 'ies'), name.replace(/fe?$/, 'ves')]
  const group = apiVersion.slice(0, apiVersion.indexOf('/') + 1)
  const special = SPECIAL_DIRECTORIES.get(kind)
  // Built-in groups have no directory of their own. Their names have no dot, or end with k8s.io.
  const builtIn = /^[^.]*$|\.k8s\.io\/$/.test(group) ? (special ? [special] : plurals.map((one) => `${one}/`)) : []
  return [...builtIn, ...(group.includes('.') ? plurals.map((one) => `${group}${one}/`) : [])]
}

export const objectKey = (root: Key, directory: string, namespace: string, name: string): Key =>
  `${root}${directory}${namespace === '' ? '' : `${namespace}/`}${keyOf(Buffer.from(name))}` as Key

/** Guesses the root if the value cannot be decoded: the key up to "/registry/", or else its first path segment. */
const guessedRootOf = (key: Key, value: Uint8Array): string | undefined =>
  hasKubernetesMagic(value) ? (/^.*?\/registry\//.exec(key) ?? /^\/[^/]+\//.exec(key))?.[0] : undefined

function rootOf(key: Key, { apiVersion, namespace, name, uid }: ObjectMetadata): string | undefined {
  const tail = objectKey('/' as Key, '', namespace, name)
  if (uid === '' || name === '' || !key.endsWith(tail)) return undefined
  const levels = key.slice(0, -tail.length).split('/').slice(0, -1)
  const above = levels.at(-1)
  if (above === 'services' || (above?.includes('.') === true && apiVersion.startsWith(`${above}/`))) levels.pop()
  return levels.length === 0 ? undefined : `${levels.join('/')}/`
}
