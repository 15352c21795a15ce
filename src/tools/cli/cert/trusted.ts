// Chooses the certificates for the members' ca.crt. If the CA is an intermediate, the top-level ca.crt includes its
// root, which OpenSSL clients need. Members do not get that root: they would accept every other CA below it too.

import type { X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import { readPem } from '../../../base/index.ts'
import { readOperatorFileSync } from '../../../files/index.ts'
import { type CertOwner, type CertKeyPair, chainOf } from './directory.ts'
import { CA } from './names.ts'
import type { CertCommandOutput } from './cert-command-output.ts'

interface Run {
  readonly path: string
  readonly owners: readonly CertOwner[]
  readonly output: CertCommandOutput
}

/**
 * Returns the text of a member's ca.crt: the file of `ca`, without the parent CAs of `ca` and `next`. A parent that a
 * member already trusts stays, with a warning, because clients may depend on it.
 */
export function memberCaBundle(run: Run, ca: CertKeyPair, next: CertKeyPair | undefined): string {
  const above = ancestorsOf(ca, next)
  const kept = above.filter((certificate) => isTrusted(run, certificate))
  if (kept.length > 0) {
    run.output.warn(
      `members trust every certificate below ${namesOf(kept)}, also those of other CAs. ` +
        `Unless clients need that, remove it from ${CA}.crt in each member's directory, run "quorate cert renew", ` +
        'and copy the files again',
    )
  }
  return ca.all.filter((certificate) => kept.includes(certificate) || !above.includes(certificate)).join('')
}

/**
 * Like `memberCaBundle`, for the end of a rotation. Drops all parents of `next`, which may also have signed the old CA.
 */
export function caBundleAfterRotation(run: Run, next: CertKeyPair): string {
  const above = ancestorsOf(next, undefined)
  const dropped = above.filter((certificate) => isTrusted(run, certificate))
  if (dropped.length > 0) {
    run.output.warn(
      `members no longer trust ${namesOf(dropped)}. If it has signed clients itself, append it to ${CA}.crt in each ` +
        `member's directory. If another CA below it has, append that CA to ${join(run.path, CA)}.crt. ` +
        'Then run "quorate cert renew" before you copy the files',
    )
  }
  return next.all.filter((certificate) => !above.includes(certificate)).join('')
}

/** Returns the certificates in the file of `ca` that are parent CAs of `ca` or `next`, direct or indirect. */
function ancestorsOf(ca: CertKeyPair, next: CertKeyPair | undefined): X509Certificate[] {
  const nextKey = next && keyOf(next.certificate)
  const issuing = ca.all.filter((each) => keyOf(each).equals(keyOf(ca.certificate)) || nextKey?.equals(keyOf(each)))
  const chains = issuing.flatMap((certificate) => chainOf({ ...ca, certificate }))
  return ca.all.filter((certificate) => chains.includes(certificate) && !issuing.includes(certificate))
}

/**
 * Tells whether any member's ca.crt has this CA. Compares the public key, which a renewed CA keeps. Certificates are
 * not parsed, so that a corrupt one does not block the renewal that would replace it.
 */
const isTrusted = ({ path, owners }: Run, certificate: X509Certificate): boolean =>
  owners
    .filter(({ kind }) => kind === 'member')
    .flatMap(({ name }) => readPem(readOperatorFileSync(join(path, name, `${CA}.crt`))).blocks)
    .some(({ der }) => Buffer.from(der).includes(keyOf(certificate)))

const keyOf = ({ publicKey }: X509Certificate): Buffer => publicKey.export({ type: 'spki', format: 'der' })

const namesOf = (certificates: readonly X509Certificate[]): string =>
  certificates.map(({ subject = '' }) => JSON.stringify(subject.replaceAll('\n', ', '))).join(' and ')
