// Recognises the writes that Kubernetes needs to delete objects and renew Leases. They may exceed a prefix's hard
// limit.
//
// Kubernetes deletes a pod, a namespace or an object with finalizers in steps: it adds `deletionTimestamp`, updates the
// status and the finalizers, and only then deletes the key. Other objects change on the way, such as the status of a
// Job whose pod ends. Where a value cannot be read, as when it is encrypted, only the key tells what a write is for.

import { type Key, TokenBucket } from '../../base/index.ts'
import { parseCompressionFrame, hasKubernetesMagic, readMetadata } from '../../kubernetes/index.ts'

export interface KubernetesWritePurpose {
  /** Number of thirds of the allowance beyond the hard limit (prefix-allowance.ts) that the write may use. */
  readonly shares: 1 | 2 | 3
  /** Whether the write is part of deleting an object, or renews a Lease. */
  readonly isVital: 'yes' | 'maybe' | 'no'
}

const RENEWAL: KubernetesWritePurpose = { shares: 3, isVital: 'yes' }
const DELETION: KubernetesWritePurpose = { shares: 2, isVital: 'yes' }
const LIKELY: KubernetesWritePurpose = { shares: 2, isVital: 'maybe' }
const UNREADABLE: KubernetesWritePurpose = { shares: 1, isVital: 'maybe' }
const UPDATE: KubernetesWritePurpose = { shares: 1, isVital: 'no' }

const KEY_BYTES_MAX = 1024
const COMPACTION_KEY = 'compact_rev_key'
/**
 * Limits on decompressing objects to classify them: the burst, and the bytes per second. Beyond them, a value counts as
 * unreadable. A request of one kilobyte can expand to a megabyte, so a flood of them would block the event loop.
 */
export const DECOMPRESSED_BYTES_MAX = 256 * 1024
const DECOMPRESSED_BYTES_PER_SECOND = 2 * 1024 * 1024
// The API server's --etcd-prefix can be anything, so these match the ends of keys.
const SERVER_LEASE = /\/(?:master|peerserver)leases\/[^/]+$/
const LEASE = /\/leases\/[^/]+\/[^/]+$/
const SYSTEM_LEASE = /\/leases\/kube-(?:system|node-lease)\/[^/]+$/
const NAMESPACE = /\/namespaces\/[^/]+$/
const POD = /\/pods\/[^/]+\/[^/]+$/

export class KubernetesWrites {
  readonly #decompression: TokenBucket

  constructor(nowMs: number) {
    this.#decompression = new TokenBucket(DECOMPRESSED_BYTES_PER_SECOND, nowMs, DECOMPRESSED_BYTES_MAX)
  }

  /**
   * Classifies a put. Returns undefined if it gets no allowance: it is not from Kubernetes, or creates an object other
   * than a system Lease. Does not retain `value`.
   */
  purposeOf(key: Key, value: Uint8Array, isNew: boolean, nowMs: number): KubernetesWritePurpose | undefined {
    if (key === COMPACTION_KEY) return RENEWAL
    if (key.length > KEY_BYTES_MAX) return undefined
    const isServerLease = SERVER_LEASE.test(key)
    if (isNew && !isServerLease && !SYSTEM_LEASE.test(key)) return undefined
    const metadata = this.#mayRead(value, nowMs) ? readMetadata(value) : undefined
    if (metadata === undefined && !hasKubernetesMagic(value)) return undefined
    if (isServerLease) return RENEWAL
    if (LEASE.test(key)) return isNew ? LIKELY : RENEWAL
    if (metadata !== undefined) return metadata.isDeleting ? DELETION : UPDATE
    return NAMESPACE.test(key) ? DELETION : POD.test(key) ? LIKELY : UNREADABLE
  }

  #mayRead(value: Uint8Array, nowMs: number): boolean {
    const frame = parseCompressionFrame(value)
    // Charge at least the compressed size: a long input can take time although it expands to little.
    const cost = frame === undefined ? 0 : Math.max(frame.objectBytes, value.length)
    if (cost > this.#decompression.fill(nowMs).tokens) return false
    this.#decompression.tokens -= cost
    return true
  }
}
