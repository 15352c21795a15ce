// Reads the certificates that the other side of a TLS connection has sent. Node.js has two ways, each with a fault:
//
// - `getPeerCertificate(true)` returns the linked chain: it follows the first certificate with the issuer's name, and
//   so misses a second one, such as a cross-signed twin. It goes on among the trusted CAs, and never returns if those
//   form a cycle. It is called only here, and only if they form none.
// - `getPeerX509Certificate` returns the whole chain. On Node.js 20 and 22 it never frees the certificates after the
//   leaf.
//
// So the decision is made from the leaf and the linked chain where possible, and the whole chain is read only if they
// do not suffice. Where that read leaks, the leaked bytes count against a limit, and the outcome is cached:
//
// - An accepted chain is verified again for each connection, as Go does for a resumed session.
// - A rejection is reused for a time that doubles with each failure.
//
// Once the limit is reached, an uncached decision is made from the linked chain alone.
//
// Invariant: a client whose linked chain is valid is never rejected because of what other clients sent (trust.test.ts).

import { X509Certificate, createHash } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import type { TrustedCas } from './verify.js'

type Connection = Pick<TLSSocket, 'getPeerCertificate' | 'getPeerX509Certificate'>
/** A leaf, then other certificates. */
export type Chain = readonly X509Certificate[]

export interface ChainVerifier {
  readonly cas: TrustedCas
  readonly nowMs: number
  /** Returns why the leaf is invalid whatever its chain; undefined if it may be valid. */
  leafRefusal(leaf: X509Certificate): string | undefined
  /** Decides from `sent`, a part of the chain. Returns undefined if the rest of the chain could change the result. */
  settle(sent: Chain): { readonly refusal: string | undefined } | undefined
  /** Returns why `sent` is invalid, if it is. `isExact` is false for a partial chain, and for a cached one. */
  refusalOf(sent: Chain, isExact: boolean): string | undefined
}

interface Refused {
  readonly refusal: string
  readonly atMs: number
  readonly waitMs: number
}

/** Maximum number of entries in each of the caches `#admitted` and `#refused`. */
const KEPT_MAX = 1024
/** Maximum number of certificates in a chain. A longer one is rejected. */
const SENT_MAX = 32
/** Estimated memory of a decoded certificate, in addition to twice its DER size. */
const DECODED_BYTES = 4096
const WAIT_MIN_MS = 1000
const WAIT_MAX_MS = 3_600_000
const NO_ROOM =
  ' (this process reads no more alternative intermediates: restart it, add the issuing CA to the trusted file, or use the newest Node.js 24)'

export class SentChainChecker {
  /** LRU caches of accepted chains and of rejections. Both are keyed by a hash of the linked chain. */
  readonly #admitted = new Map<string, Chain>()
  readonly #refused = new Map<string, Refused>()
  /** The chains that Node.js has removed from their connections, for a later check of the open connection. */
  readonly #taken = new WeakMap<Connection, Chain>()
  #roomBytes: number

  constructor(lostBytesMax: number) {
    this.#roomBytes = lostBytesMax
  }

  /**
   * Returns undefined if `verifier` admits the chain of a connection that has a certificate. `context` has the CAs with
   * which the connection began its handshake.
   */
  refusalOf(socket: Connection, verifier: ChainVerifier, context = verifier.cas): string | undefined {
    const { cas, nowMs } = verifier
    const taken = this.#taken.get(socket)
    if (taken !== undefined) return verifier.refusalOf(taken, true)
    const leaf = new X509Certificate(socket.getPeerCertificate().raw)
    const ofLeaf = verifier.leafRefusal(leaf)
    if (ofLeaf !== undefined) return ofLeaf
    // Leaves out trusted CAs, which Node.js adds to the linked chain even if the other side did not send them.
    const linked = [leaf, ...linkedIssuers(socket, context).filter((one) => !context.has(one))]
    const settled = verifier.settle(linked)
    if (settled !== undefined) return settled.refusal

    const ofLinked = verifier.refusalOf(linked, false)
    const key = linked.reduce((hash, { raw }) => hash.update(raw), createHash('sha256')).digest('base64')
    const kept = this.#admitted.get(key)
    if (kept !== undefined && verifier.refusalOf(kept, false) === undefined) return remember(this.#admitted, key, kept)
    const refusedKey = `${key} ${cas.digest} ${ofLinked}`
    const last = this.#refused.get(refusedKey)
    if (last !== undefined && nowMs >= last.atMs && nowMs < last.atMs + last.waitMs) return last.refusal
    if (this.#roomBytes <= 0) return ofLinked && ofLinked + NO_ROOM

    const { sent, isLost } = this.#readWhole(socket)
    // Uses the whole chain only if it starts with `leaf`: the handshake proved possession of that key and no other.
    if (sent[0]?.raw.equals(leaf.raw) !== true) return ofLinked
    const refusal =
      sent.length > SENT_MAX ? `x509: a chain of more than ${SENT_MAX} certificates` : verifier.refusalOf(sent, true)
    if (!isLost) return refusal
    if (refusal === undefined) return remember(this.#admitted, key, sent)
    const waitMs = Math.min(WAIT_MAX_MS, last === undefined ? WAIT_MIN_MS : 2 * last.waitMs)
    remember(this.#refused, refusedKey, { refusal, atMs: nowMs, waitMs })
    return refusal
  }

  /**
   * Reads all certificates that were sent, and counts their memory if Node.js leaks it (`isLost`). The cost of one read
   * is bounded, since OpenSSL accepts at most 100 kB for a chain.
   */
  #readWhole(socket: Connection): { readonly sent: Chain; readonly isLost: boolean } {
    const found = new Set<X509Certificate>()
    for (let next = socket.getPeerX509Certificate(); next && !found.has(next); next = next.issuerCertificate) {
      found.add(next)
    }
    const sent = [...found]
    // Detects the leak: affected Node.js versions remove the issuers from the connection, so a second read has none.
    // From a dialed connection they remove the leaf too.
    const again = socket.getPeerX509Certificate()
    const isLost = sent.length > 1 && again?.issuerCertificate === undefined
    if (isLost || again === undefined) this.#taken.set(socket, sent)
    if (isLost) for (const { raw } of sent.slice(1)) this.#roomBytes -= DECODED_BYTES + 2 * raw.length
    return { sent, isLost }
  }
}

/**
 * Returns the issuers that Node.js links to the leaf. `cas` must include every CA of the connection's TLS context;
 * otherwise a cycle among them could go unnoticed, and hang the process.
 */
function linkedIssuers(socket: Connection, cas: TrustedCas): X509Certificate[] {
  if (cas.hasCycle) return []
  const issuers: X509Certificate[] = []
  let last = socket.getPeerCertificate(true)
  // Stops at a root, which is its own issuer, or at a missing issuer, which Node's types do not declare.
  while (issuers.length + 1 < SENT_MAX && last.issuerCertificate !== undefined && last.issuerCertificate !== last) {
    last = last.issuerCertificate
    issuers.push(new X509Certificate(last.raw))
  }
  return issuers
}

function remember<T>(memory: Map<string, T>, key: string, value: T): undefined {
  memory.delete(key)
  memory.set(key, value)
  if (memory.size > KEPT_MAX) memory.delete(memory.keys().next().value!)
}
