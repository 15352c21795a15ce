// Revokes the leases that `put` has granted for its option `ttl`, once they have lost their key to an overwrite or
// never got it. Each would otherwise take the server's memory for its whole TTL.
//
// Nothing on the server marks a lease as made by `put`, so a client knows only its own. A program may have attached
// further keys to such a lease, so it is revoked only if the server lists none. Any failure leaves it to expire.
//
// The listing and the revocation are two calls, and the revocation would delete a key that is attached between them. So
// a lease that this client names in another write is never revoked.
//
// Attaching a key takes a revision. So the listing is left out if every revision since the lease got its key is one of
// this client's puts with `ttl`, each of which has a new lease.
//
// Rejected: one lease for many puts. Revoking the lease of one key would then delete the others.
//
// Rejected: renewing a key's lease for its next value. A renewal cannot be part of the put, so a failed put would
// prolong the old value. And a program that revokes the old value's lease would delete the new one.

import { type LeaseId, TextMap } from '../../base/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import type { UnaryCalls } from '../link/link.ts'

/** Memory for remembered keys. Beyond it, those that were written longest ago are forgotten. */
const BYTES_MAX = 8 * 1024 * 1024
/** Memory of an entry besides its key. */
const ENTRY_BYTES = 200
/** Maximum number of revocations in flight. Further leases expire. */
const REVOKING_MAX = 10_000
/** Each call gives up early. If the server is gone, it would hold up `close` and the program's exit. */
const CALL = { repeatable: true, timeoutMs: 2000 }
const { LeaseService, PutRequest, TxnRequest } = etcdserverpb

interface Attachment {
  readonly id: LeaseId
  /** Revision of the put. Responses to concurrent puts arrive in any order. */
  readonly revision: number
}

/** The revisions from `first` to `last`, both included. */
interface Revisions {
  first: number
  last: number
}

interface Calls extends UnaryCalls {
  pause(ms: number): Promise<void>
}

interface WriteResponse {
  readonly header?: etcdserverpb.ResponseHeader | undefined
  readonly succeeded?: boolean
}

const nameOf = (...parts: Uint8Array[]): string => Buffer.concat(parts).toString('latin1')

/** The leases of a client and all its namespaces. Keys include the namespace's prefix. */
export class PutLeases {
  readonly #channel: Calls
  readonly #track: (work: () => Promise<void>) => Promise<void>
  readonly #byKey = new TextMap<string, Attachment>()
  /** Remembered and discarded leases that may still be revoked. */
  readonly #revocable = new Set<LeaseId>()
  /** The latest unbroken run of revisions that `add` has seen. */
  readonly #own: Revisions = { first: 0, last: 0 }
  #grace: Promise<unknown> | undefined
  #bytes = 0
  #revoking = 0

  /** `track` makes a closing client wait for the work, during which `channel` must still take calls. */
  constructor(channel: Calls, track: (work: () => Promise<void>) => Promise<void>) {
    this.#channel = channel
    this.#track = track
  }

  get isEmpty(): boolean {
    return this.#revocable.size === 0
  }

  /** Records that a put has attached a key to its own lease. */
  add(prefix: Uint8Array, key: Uint8Array, attachment: Attachment): void {
    if (attachment.revision !== this.#own.last + 1) this.#own.first = attachment.revision
    this.#own.last = attachment.revision
    const name = nameOf(prefix, key)
    this.#overwrite(name, attachment)
    if (this.#byKey.has(name)) return this.discard(attachment.id)
    this.#byKey.set(name, attachment)
    this.#revocable.add(attachment.id)
    this.#bytes += name.length + ENTRY_BYTES
    while (this.#bytes > BYTES_MAX) this.#forget(this.#byKey.keys().next().value!)
  }

  /** Spares the leases that a request may attach keys to. */
  onRequest(request: unknown): void {
    if (request instanceof PutRequest) this.#revocable.delete(request.lease)
    if (!(request instanceof TxnRequest)) return
    for (const { requestPut } of [...request.success, ...request.failure]) this.onRequest(requestPut)
  }

  /** Discards the leases of the keys that a successful request has overwritten. */
  onResponse(request: unknown, { header, succeeded }: WriteResponse): void {
    const ops = request instanceof TxnRequest ? request[succeeded === true ? 'success' : 'failure'] : undefined
    for (const put of ops?.map(({ requestPut }) => requestPut) ?? [request]) {
      if (put instanceof PutRequest && !put.ignoreLease)
        this.#overwrite(nameOf(put.key), { id: put.lease, revision: header?.revision ?? 0 })
    }
  }

  /** Revokes a lease in the background, unless it has keys. `held` is the time from its put to the overwrite. */
  discard(id: LeaseId, held?: Revisions): void {
    if (this.#revoking >= REVOKING_MAX) return
    this.#revoking++
    this.#revocable.add(id)
    const done = (): void => {
      this.#revoking--
      this.#revocable.delete(id)
    }
    this.#track(() => this.#revokeIfEmpty(id, held)).then(done, done)
  }

  #overwrite(name: string, { id, revision }: Attachment): void {
    const old = this.#byKey.get(name)
    if (old === undefined || old.id === id || old.revision > revision) return
    if (this.#forget(name)) this.discard(old.id, { first: old.revision, last: revision })
  }

  /** Returns false if the key's lease was spared. */
  #forget(name: string): boolean {
    const { id } = this.#byKey.get(name)!
    this.#byKey.delete(name)
    this.#bytes -= name.length + ENTRY_BYTES
    return this.#revocable.delete(id)
  }

  async #revokeIfEmpty(id: LeaseId, held: Revisions | undefined): Promise<void> {
    // Lets the put return first, so that its caller can still pass the old lease to another write.
    await (this.#grace ??= this.#channel.pause(1).then(() => (this.#grace = undefined)))
    const { leaseTimeToLive, leaseRevoke } = LeaseService.methods
    if (held === undefined || held.first < this.#own.first || held.last > this.#own.last) {
      const question = Object.assign(new etcdserverpb.LeaseTimeToLiveRequest(), { id, keys: true })
      const { ttl, keys } = await this.#channel.unary(LeaseService, leaseTimeToLive, question, CALL)
      if (ttl < 0 || keys.length > 0) return
    }
    if (!this.#revocable.has(id)) return
    const request = Object.assign(new etcdserverpb.LeaseRevokeRequest(), { id })
    await this.#channel.unary(LeaseService, leaseRevoke, request, CALL)
  }
}
