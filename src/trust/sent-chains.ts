// Reads the certificates that the other side of a TLS connection has sent. Node.js has two ways, each with a fault:
//
// - `getPeerCertificate(true)` returns the linked chain: it follows the first certificate with the issuer's name, and so
//   misses a second one, such as a cross-signed twin. It goes on among the trusted CAs, and never returns if those form
//   a cycle. It is called only here, and only if they form none.
// - `getPeerX509Certificate` returns the whole chain. On Node.js 20 and 22 it never frees the certificates after the leaf.
//
// So the leaf and the linked chain settle what they can. The whole chain is read only after that, and where that
// leaks, the loss is counted against a limit and the outcome is remembered: an admitted chain is judged again by each
// connection, as a resumed session is in Go, and a refusal stands for a growing time. Past the limit the linked chain
// decides alone.
//
// Invariant: no other client can cause the refusal of one whose linked chain is valid (trust.test.ts).

import { X509Certificate, createHash } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import type { TrustedCas } from './verify.js'

type Connection = Pick<TLSSocket, 'getPeerCertificate' | 'getPeerX509Certificate'>
/** A leaf, then other certificates. */
export type Chain = readonly X509Certificate[]

export interface Judge {
  readonly cas: TrustedCas
  readonly nowMs: number
  /** Returns a refusal of the leaf that no chain can mend. */
  leafRefusal(leaf: X509Certificate): string | undefined
  /** Returns a verdict that the rest of the chain cannot change, if there is one. `sent` is a part of the chain. */
  settle(sent: Chain): { readonly refusal: string | undefined } | undefined
  /** `isExact` is false for a part of the chain, and for the chain of an earlier connection. */
  refusalOf(sent: Chain, isExact: boolean): string | undefined
}

interface Refused {
  readonly refusal: string
  readonly atMs: number
  readonly waitMs: number
}

/** Entries of each of the two memories. */
const KEPT_MAX = 1024
/** Certificates in a chain that is verified. */
const SENT_MAX = 32
/** Memory of a decoded certificate, beside twice its encoding. */
const DECODED_BYTES = 4096
const WAIT_MIN_MS = 1000
const WAIT_MAX_MS = 3_600_000
const NO_ROOM =
  ' (this process reads no more alternative intermediates: restart it, add the issuing CA to the trusted file, or use the newest Node.js 24)'

export class SentChains {
  /** Both by the linked chain, the most recently used last. */
  readonly #admitted = new Map<string, Chain>()
  readonly #refused = new Map<string, Refused>()
  #roomBytes: number

  constructor(lostBytesMax: number) {
    this.#roomBytes = lostBytesMax
  }

  /** Returns undefined if `judge` admits the chain. Call it once for a connection that has a certificate. */
  refusalOf(socket: Connection, judge: Judge): string | undefined {
    const { cas, nowMs } = judge
    const leaf = new X509Certificate(socket.getPeerCertificate().raw)
    const ofLeaf = judge.leafRefusal(leaf)
    if (ofLeaf !== undefined) return ofLeaf
    // A trusted one may have been linked without having been sent.
    const linked = [leaf, ...linkedIssuers(socket, cas).filter((one) => !cas.has(one))]
    const settled = judge.settle(linked)
    if (settled !== undefined) return settled.refusal

    const ofLinked = judge.refusalOf(linked, false)
    const key = linked.reduce((hash, { raw }) => hash.update(raw), createHash('sha256')).digest('base64')
    const kept = this.#admitted.get(key)
    if (kept !== undefined && judge.refusalOf(kept, false) === undefined) return remember(this.#admitted, key, kept)
    const refusedKey = `${key} ${cas.digest} ${ofLinked}`
    const last = this.#refused.get(refusedKey)
    if (last !== undefined && nowMs >= last.atMs && nowMs < last.atMs + last.waitMs) return last.refusal
    if (this.#roomBytes <= 0) return ofLinked && ofLinked + NO_ROOM

    const { sent, isLost } = this.#readWhole(socket)
    // The handshake has proved the key of this leaf only.
    if (sent[0]?.raw.equals(leaf.raw) !== true) return ofLinked
    const refusal =
      sent.length > SENT_MAX ? `x509: a chain of more than ${SENT_MAX} certificates` : judge.refusalOf(sent, true)
    if (!isLost) return refusal
    if (refusal === undefined) return remember(this.#admitted, key, sent)
    const waitMs = Math.min(WAIT_MAX_MS, last === undefined ? WAIT_MIN_MS : 2 * last.waitMs)
    remember(this.#refused, refusedKey, { refusal, atMs: nowMs, waitMs })
    return refusal
  }

  /** OpenSSL limits a chain to 100 kB. */
  #readWhole(socket: Connection): { readonly sent: Chain; readonly isLost: boolean } {
    const found = new Set<X509Certificate>()
    for (let next = socket.getPeerX509Certificate(); next && !found.has(next); next = next.issuerCertificate) {
      found.add(next)
    }
    const sent = [...found]
    // A runtime that leaks them also takes them out of the connection.
    const isLost = sent.length > 1 && socket.getPeerX509Certificate()?.issuerCertificate === undefined
    if (isLost) for (const { raw } of sent.slice(1)) this.#roomBytes -= DECODED_BYTES + 2 * raw.length
    return { sent, isLost }
  }
}

/** `cas` must include every CA of the connection's context. */
function linkedIssuers(socket: Connection, cas: TrustedCas): X509Certificate[] {
  if (cas.hasCycle) return []
  const issuers: X509Certificate[] = []
  let last = socket.getPeerCertificate(true)
  // A root is its own issuer. A missing issuer is undefined, whatever its type says.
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
