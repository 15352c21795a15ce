// Masks a Secret. Tools keep copies of its data in annotations, in any encoding, so only listed fields are shown.

import { createHmac, randomBytes } from 'node:crypto'
import type { Mapping, Tree } from './tree.js'
import { yamlOf } from './yaml.js'

/** `true` shows a scalar. A map shows the names of a mapping, and has the rules of its entries. Lists pass a rule on. */
type Rule = true | ReadonlyMap<string, Rule>

const open = (names: readonly string[], nested: Readonly<Record<string, Rule>> = {}): Rule =>
  new Map([...names.map((name) => [name, true] as const), ...Object.entries(nested)])

const APP_LABELS = ['component', 'instance', 'managed-by', 'name', 'part-of', 'version']
const IDENTITY = ['name', 'generateName', 'namespace', 'uid', 'resourceVersion', 'generation']
const LIFETIME = ['creationTimestamp', 'deletionTimestamp', 'deletionGracePeriodSeconds', 'finalizers']
const HARMLESS = open(['apiVersion', 'kind', 'type', 'immutable'], {
  data: open([]),
  stringData: open([]),
  metadata: open([...IDENTITY, ...LIFETIME], {
    ownerReferences: open(['apiVersion', 'kind', 'name', 'uid', 'controller', 'blockOwnerDeletion']),
    labels: open(APP_LABELS.map((name) => `app.kubernetes.io/${name}`)),
    annotations: open(['kubernetes.io/service-account.name', 'kubernetes.io/service-account.uid']),
  }),
})

/** A key of this process alone, so that nobody can test guesses of a secret against its mark. */
const MARK_KEY = randomBytes(32)

/** Returns a remark with a mark that changes when `secret` does. */
export const maskOf = (secret: string | Uint8Array): string =>
  `(masked ${createHmac('sha256', MARK_KEY).update(secret).digest('hex').slice(0, 8)})`

export const isSecret = (object: Mapping): boolean =>
  object.get('kind') === 'Secret' && object.get('apiVersion') === 'v1'

/**
 * Returns a Secret with a mask in place of each value that is not known to be harmless.
 * @throws TooComplex
 */
export const maskedSecret = (object: Mapping): Mapping => masked(object, '', HARMLESS) as Mapping

/** `name` goes into the mark, which therefore does not tell that two entries are equal. */
function masked(tree: Tree, name: string, rule: Rule | undefined): Tree {
  if (rule !== undefined && Array.isArray(tree)) return tree.map((item) => masked(item, name, rule))
  if (tree instanceof Map) {
    if (rule !== undefined && rule !== true)
      return new Map([...tree].map(([key, child]) => [key, masked(child, key, rule.get(key))]))
  } else if (rule === true || tree === null) return tree
  return maskOf(typeof tree === 'string' ? `${name}\0${tree}` : yamlOf(new Map([[name, tree]])))
}
