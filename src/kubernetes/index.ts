// Reads what Kubernetes stores, without I/O. Only the metadata is here at once; the rest loads on first use.

import type { DescribeOptions, Description } from './readable.js'

export { frameOf } from './compression.js'
export { hasKubernetesMark, isOfKubernetes, whyUnreadable } from './formats.js'
export { managerOfChange, readMetadata } from './metadata.js'
export { Directory, type StoredObject, directoriesOf, directoryOf, objectKey, storedObjectOf } from './storage-keys.js'
export { type Ties, readTies } from './ties.js'
export { isEncrypted } from './wire.js'

/**
 * Returns any value as text for people, free of control characters but line breaks and tabs: a Kubernetes object as
 * `kubectl get -o yaml` prints it. Bounded in depth and size. `key` and `value` are borrowed.
 */
export const describeValue = async (
  key: Uint8Array,
  value: Uint8Array,
  options: DescribeOptions,
): Promise<Description> => (await import('./readable.js')).describeValue(key, value, options)

/**
 * Returns the content of a YAML document, from which a parser reads the object, the text or the bytes of a value. An
 * object that cannot be read becomes a comment. Safe for a terminal, like `describeValue`.
 */
export const yamlOfValue = async (key: Uint8Array, value: Uint8Array, options: DescribeOptions): Promise<string> =>
  (await import('./readable.js')).yamlOfValue(key, value, options)

/**
 * Returns a unified diff of two texts of `describeValue`: lines that start with `+`, `-`, a space, or `@@ line N`.
 * An empty text has no lines. The work is bounded: where too much has changed, the diff is not the shortest.
 */
export const diffLines = async (before: string, after: string): Promise<string[]> =>
  (await import('./readable.js')).diffLines(before, after)
