// Masks the data of Secrets.

import { createHmac, randomBytes } from 'node:crypto'
import type { Mapping, Tree } from './tree.js'

/** Fields of a Secret that hold no secret data. Fields that the table lacks are masked. */
const OPEN_FIELDS: ReadonlySet<string> = new Set(['apiVersion', 'kind', 'metadata', 'type', 'immutable'])
/** Annotations that hold a copy of the object, such as kubectl's last applied configuration, or of its token. */
const COPY_NAME = /last-applied|token-secret\.value$/
const COPY_TEXT = /\b(data|stringData)\\?"?\s*:/

/** A key of this process alone, so that nobody can test guesses of a secret against its mark. */
const MARK_KEY = randomBytes(32)

/** Returns a remark with a mark that changes when `secret` does. */
export const maskOf = (secret: string | Uint8Array): string =>
  `(masked ${createHmac('sha256', MARK_KEY).update(secret).digest('hex').slice(0, 8)})`

export const isSecret = (object: Mapping): boolean =>
  object.get('kind') === 'Secret' && object.get('apiVersion') === 'v1'

/** Changes a Secret. The names of its data stay. */
export function maskSecret(object: Mapping): void {
  for (const [name, tree] of object) if (!OPEN_FIELDS.has(name)) object.set(name, masked(tree, name))
  const metadata = object.get('metadata')
  const annotations = metadata instanceof Map ? metadata.get('annotations') : undefined
  if (!(annotations instanceof Map)) return
  for (const [name, tree] of annotations) {
    if (COPY_NAME.test(name) || typeof tree !== 'string' || COPY_TEXT.test(tree))
      annotations.set(name, masked(tree, name))
  }
}

/** `name` goes into the mark, which therefore does not tell that two entries are equal. */
function masked(tree: Tree, name: string): Tree {
  if (tree instanceof Map) return new Map([...tree].map(([key, child]) => [key, masked(child, key)]))
  return Array.isArray(tree) ? tree.map((child) => masked(child, name)) : maskOf(`${name}\0${tree}`)
}
