// Masks a Secret. Tools keep copies of its data in annotations, in any encoding, so only listed fields are shown.

import { createHmac, randomBytes } from 'node:crypto'
import type { Mapping, DecodedValue } from './decoded-value.ts'
import { yamlOf } from './yaml.ts'

/**
 * What may be shown of a value. `true` shows a scalar. A map shows a mapping's keys, and gives the rules for its
 * values; a value without a rule is masked. The rule of a list applies to each item.
 */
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

/** Random HMAC key of this process. With a plain hash, anybody who sees a mask could test guesses of the secret. */
const MARK_KEY = randomBytes(32)

/** Returns the placeholder for a secret. It contains a short keyed hash, which shows when the secret changes. */
export const secretPlaceholder = (secret: string | Uint8Array): string =>
  `(masked ${createHmac('sha256', MARK_KEY).update(secret).digest('hex').slice(0, 8)})`

export const isSecret = (object: Mapping): boolean =>
  object.get('kind') === 'Secret' && object.get('apiVersion') === 'v1'

/**
 * Returns a Secret with a mask in place of each value that is not known to be harmless.
 * @throws TooComplex
 */
export const maskedSecret = (object: Mapping): Mapping => masked(object, '', HARMLESS) as Mapping

/** Masks what `rule` does not allow. `name` is hashed too, so masks do not reveal that two entries are equal. */
function masked(tree: DecodedValue, name: string, rule: Rule | undefined): DecodedValue {
  if (rule !== undefined && Array.isArray(tree)) return tree.map((item) => masked(item, name, rule))
  if (tree instanceof Map) {
    if (rule !== undefined && rule !== true)
      return new Map([...tree].map(([key, child]) => [key, masked(child, key, rule.get(key))]))
  } else if (rule === true || tree === null) return tree
  return secretPlaceholder(typeof tree === 'string' ? `${name}\0${tree}` : yamlOf(new Map([[name, tree]])))
}
