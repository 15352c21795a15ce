// Warns of short RSA keys, which etcd and quorate accept but many other programs refuse.

import type { X509Certificate } from 'node:crypto'
import type { Logger } from '../../env/index.ts'
import { certificatesIn } from '../../trust/index.ts'

const RSA_BITS_STRONG = 2048

/** Logs a warning for each certificate with a weak RSA key in `pem`, the content of `file`. */
export function warnOfWeakKeys(logger: Logger, file: string, pem: Uint8Array | readonly string[]): void {
  const text = pem instanceof Uint8Array ? Buffer.from(pem).toString('latin1') : pem.join('\n')
  for (const certificate of certificatesIn(text)) {
    const bits = rsaBitsOf(certificate)
    if (bits === undefined || bits >= RSA_BITS_STRONG) continue
    logger.warn('certificate has a weak RSA key; replace it with one of at least 2048 bits', {
      file,
      subject: certificate.subject,
      bits,
    })
  }
}

/**
 * Returns the size of an RSA key. Uses the legacy object, because `publicKey` throws for a key that OpenSSL cannot
 * read.
 */
function rsaBitsOf(certificate: X509Certificate): number | undefined {
  const { modulus, bits } = certificate.toLegacyObject()
  return modulus === undefined ? undefined : bits
}
