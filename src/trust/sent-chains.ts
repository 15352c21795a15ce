// Reads the certificates that the other side of a TLS connection has sent.
//
// Only `getPeerX509Certificate` returns them all. On Node.js 20 it takes them out of the connection, and never frees
// those after the leaf, so any stranger could fill the memory. Where that happens, the loss is counted against a limit,
// and the chain of an admitted leaf is kept for its next connections, as a resumed session keeps it in Go. Each
// connection verifies it again. `getPeerCertificate(true)` is no way out: it follows one path, and never returns if two
// trusted CAs have signed each other.

import { X509Certificate } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import type { Purpose, TrustedCas, Verified } from './verify.js'

type Connection = Pick<TLSSocket, 'getPeerCertificate' | 'getPeerX509Certificate'>
export type VerifiedChain = Verified & {
  readonly sent: readonly X509Certificate[]
  /** Set on a refusal if only the leaf could be read. */
  readonly isPartial?: true
}

const KEPT_MAX = 1024
/** Certificates in a chain that is verified. */
const SENT_MAX = 32
/** Memory of a decoded certificate, beside twice its encoding. */
const DECODED_BYTES = 4096
const NO_ROOM =
  ' (this process reads no more intermediate certificates: restart it, add the issuing CA to the trusted file, or use Node.js 26)'

export class SentChains {
  /** Chains by usage and fingerprint of their leaf, the most recently used last. */
  readonly #kept = new Map<string, readonly X509Certificate[]>()
  #roomBytes: number

  constructor(lostBytesMax: number) {
    this.#roomBytes = lostBytesMax
  }

  /** Call it once for a connection. Returns undefined if the other side has sent no certificate. */
  verify(socket: Connection, cas: TrustedCas, purpose: Purpose): VerifiedChain | undefined {
    const { raw, fingerprint256 } = (socket.getPeerCertificate() ?? {}) as { raw?: Buffer; fingerprint256?: string }
    if (raw === undefined) return undefined
    const judge = (sent: readonly X509Certificate[]): VerifiedChain =>
      sent.length > SENT_MAX
        ? { sent, refusal: `x509: a chain of more than ${SENT_MAX} certificates` }
        : { sent, ...cas.verify(sent, purpose) }
    const key = `${purpose.usage} ${fingerprint256}`
    const kept = this.#kept.get(key)
    const again = kept?.[0]?.raw.equals(raw) === true ? judge(kept) : undefined
    if (again !== undefined && 'path' in again) return this.#keep(key, again)
    if (this.#roomBytes <= 0) {
      const alone = judge([new X509Certificate(raw)])
      return 'refusal' in alone ? { ...alone, refusal: alone.refusal + NO_ROOM, isPartial: true } : alone
    }
    const sent: X509Certificate[] = []
    for (let next = socket.getPeerX509Certificate(); next !== undefined; next = next.issuerCertificate) {
      if (sent.includes(next)) break
      sent.push(next)
    }
    const isLost = sent.length > 1 && socket.getPeerX509Certificate()?.issuerCertificate === undefined
    if (isLost) for (const { raw } of sent.slice(1)) this.#roomBytes -= DECODED_BYTES + 2 * raw.length
    // The handshake has proved the key of this leaf only.
    const verified = judge(sent[0]?.raw.equals(raw) === true ? sent : [new X509Certificate(raw)])
    return isLost && 'path' in verified ? this.#keep(key, verified) : verified
  }

  /** Drops what is kept for a leaf, so that its next connection is judged by what it sends then. */
  forget(socket: Connection, usage: Purpose['usage']): void {
    this.#kept.delete(`${usage} ${socket.getPeerCertificate()?.fingerprint256}`)
  }

  #keep(key: string, verified: VerifiedChain): VerifiedChain {
    this.#kept.delete(key)
    this.#kept.set(key, verified.sent)
    if (this.#kept.size > KEPT_MAX) this.#kept.delete(this.#kept.keys().next().value!)
    return verified
  }
}
