// Recognises the writes that Kubernetes needs in order to delete objects and to keep its leaders.
//
// Kubernetes deletes a pod, a namespace or an object with finalizers in steps: it adds `deletionTimestamp`, updates the
// status and the finalizers, and only then deletes the key. Other objects change on the way, such as the status of a
// Job whose pod ends. Where the API server encrypts the values, only the key tells what a write is for.

import { type Key, keyOfRange } from '../../base/index.js'
import { readMetadata } from '../../kubernetes/index.js'

export interface Purpose {
  /** Number of shares of a `Reserve` that the write may use. */
  readonly shares: 1 | 2 | 3
  /** Whether the write deletes or renews. */
  readonly isVital: 'yes' | 'maybe' | 'no'
}

const RENEWAL: Purpose = { shares: 3, isVital: 'yes' }
const DELETION: Purpose = { shares: 2, isVital: 'yes' }
const LIKELY: Purpose = { shares: 2, isVital: 'maybe' }
const UNREADABLE: Purpose = { shares: 1, isVital: 'maybe' }
const UPDATE: Purpose = { shares: 1, isVital: 'no' }

const KEY_BYTES_MAX = 1024
const COMPACTION_KEY = 'compact_rev_key'
const ENCRYPTED = 'k8s:enc:'
// The API server's --etcd-prefix can be anything, so these match the ends of keys.
const SERVER_LEASE = /\/(?:master|peerserver)leases\/[^/]+$/
const LEASE = /\/leases\/[^/]+\/[^/]+$/
const SYSTEM_LEASE = /\/leases\/kube-(?:system|node-lease)\/[^/]+$/
const NAMESPACE = /\/namespaces\/[^/]+$/
const POD = /\/pods\/[^/]+\/[^/]+$/

/** Returns undefined for other clients' writes, and for new objects but leases of the system. `value` is borrowed. */
export function purposeOf(key: Key, value: Uint8Array, isNew: boolean): Purpose | undefined {
  if (key === COMPACTION_KEY) return RENEWAL
  if (key.length > KEY_BYTES_MAX) return undefined
  const isServerLease = SERVER_LEASE.test(key)
  if (isNew && !isServerLease && !SYSTEM_LEASE.test(key)) return undefined
  const isEncrypted = keyOfRange(value, 0, Math.min(value.length, ENCRYPTED.length)) === ENCRYPTED
  const metadata = isEncrypted ? undefined : readMetadata(value)
  if (!isEncrypted && metadata === undefined) return undefined
  if (isServerLease) return RENEWAL
  if (LEASE.test(key)) return isNew ? LIKELY : RENEWAL
  if (metadata !== undefined) return metadata.isDeleting ? DELETION : UPDATE
  return NAMESPACE.test(key) ? DELETION : POD.test(key) ? LIKELY : UNREADABLE
}
