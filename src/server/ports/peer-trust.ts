// Notices when replaced files leave the member with a peer certificate that its own CA file does not trust. Members
// share their CAs, so they then refuse each other, and often the clients too.
//
// A certificate that the file has never trusted is no problem: each member may have a CA of its own, and list only
// those of the others.

import { type MemberProblem, memberProblem } from '../../api/status/index.ts'
import type { Logger } from '../../env/index.ts'
import { TrustedCas, certificatesIn } from '../../trust/index.ts'

export const PEER_TRUST_CHECK_MS = 1000

/** A TLS file. `content` returns the same object until the file is replaced. */
interface TlsFile<Content> {
  readonly path: string
  readonly content: () => Content
}

export class PeerTrust {
  readonly #ca: TlsFile<readonly string[]>
  readonly #certificate: TlsFile<Uint8Array>
  readonly #logger: Logger
  #seen: { readonly cas: readonly string[]; readonly chain: Uint8Array } | undefined
  #wasTrusted = false
  #isDistrusted = false

  constructor(ca: TlsFile<readonly string[]>, certificate: TlsFile<Uint8Array>, logger: Logger) {
    this.#ca = ca
    this.#certificate = certificate
    this.#logger = logger
  }

  /** The result of the last check. */
  get problems(): MemberProblem[] {
    if (!this.#isDistrusted) return []
    const text =
      `${this.#ca.path} no longer trusts the peer certificate ${this.#certificate.path}, so members with that file ` +
      'refuse this one; put the old and the new CA into it until all certificates are replaced'
    return [memberProblem('certificate-distrusted', text)]
  }

  /** Verifies signatures only if a file has changed. Dates do not count, since expiry is a problem of its own. */
  check(): void {
    const [cas, chain] = [this.#ca.content(), this.#certificate.content()]
    if (cas === this.#seen?.cas && chain === this.#seen.chain) return
    this.#seen = { cas, chain }
    const isTrusted = new TrustedCas(cas).hasSignedPath(certificatesIn(Buffer.from(chain).toString('latin1')))
    this.#wasTrusted ||= isTrusted
    this.#isDistrusted = this.#wasTrusted && !isTrusted
    if (!this.#isDistrusted) return
    this.#logger.warn("the CA file no longer trusts this member's peer certificate", {
      'ca-file': this.#ca.path,
      'cert-file': this.#certificate.path,
    })
  }
}
