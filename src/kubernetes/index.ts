// Decodes the objects that Kubernetes stores, without I/O. The code beyond reading metadata is loaded on first use.

import type { DescribeOptions, ValueDescription } from './readable.ts'

export { parseCompressionFrame } from './compression.ts'
export { hasKubernetesMagic, isKubernetesValue, whyUnreadable } from './formats.ts'
export { managerOfChange, readMetadata } from './metadata.ts'
export {
  ResourceDirectory,
  type StoredObject,
  directoriesOfKind,
  resourceDirectoryOf,
  objectKey,
  storedObjectOf,
} from './storage-keys.ts'
export { type ObjectBindings, readObjectBindings } from './object-bindings.ts'
export { isEncrypted } from './wire.ts'

/**
 * Formats any value for display; a Kubernetes object as `kubectl get -o yaml` prints it. The text has no control
 * characters except line breaks and tabs, and is bounded in depth and size. `key` and `value` are borrowed.
 */
export const describeValue = async (
  key: Uint8Array,
  value: Uint8Array,
  options: DescribeOptions,
): Promise<ValueDescription> => (await import('./readable.ts')).describeValue(key, value, options)

/**
 * Formats a value as a YAML document that parses back to the object, text or bytes. A Kubernetes object that cannot be
 * decoded becomes a YAML comment. Safe for a terminal, like `describeValue`.
 */
export const yamlOfValue = async (key: Uint8Array, value: Uint8Array, options: DescribeOptions): Promise<string> =>
  (await import('./readable.ts')).yamlOfValue(key, value, options)

/**
 * Returns a unified diff of two texts of `describeValue`: lines that start with `+`, `-`, a space, or `@@ line N`.
 * An empty text has no lines. The work is bounded: where too much has changed, the diff is not the shortest.
 */
export const diffLines = async (before: string, after: string): Promise<string[]> =>
  (await import('./readable.ts')).diffLines(before, after)
