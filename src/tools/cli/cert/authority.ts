// Signs certificates with a CA, decides their keys and their validity, and verifies each before it hands it out.

import { type KeyObject, type X509Certificate, createPublicKey, generateKeyPairSync, randomBytes } from 'node:crypto'
import { isIp } from '../../../base/index.ts'
import { type CertificateProfile, issueCertificate } from '../../../net/index.ts'
import { TrustedCas, Usage, forbiddenHost } from '../../../trust/index.ts'
import { type FlagValues, uintFlag } from '../common/flags.ts'
import { CommandFailed, badArguments } from '../common/run.ts'
import { type CertKeyPair, chainOf, commonNameIn } from './directory.ts'
import { LOCAL_HOSTS, hostsOf } from './names.ts'

const DAY_MS = 24 * 60 * 60_000
const CA_DAYS = 3650
const DAYS_MAX = 36_500
/** Certificates are backdated by this much, so that machines whose clocks are behind accept them. */
const BACKDATE_MS = 60 * 60_000

export const DAYS_FLAG = uintFlag('days', '365', 'validity of the certificates of members and clients')

/** @throws CommandFailed */
export function validityDaysOf(flags: FlagValues): number {
  const days = flags.count(DAYS_FLAG.name)
  if (days < 1 || days > DAYS_MAX) throw badArguments(`--days must be between 1 and ${DAYS_MAX}`)
  return days
}

export const newKey = (): KeyObject => generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey

/** Returns `valid until DATE` or `expired on DATE`, in UTC. */
export function validityText({ validTo }: X509Certificate, nowMs: number): string {
  const end = new Date(validTo)
  return `${end.getTime() > nowMs ? 'valid until' : 'expired on'} ${end.toISOString().slice(0, 10)}`
}

/** Returns the text of a pair's `.crt` file. */
export const certificatesText = ({ all }: CertKeyPair): string => all.join('')

export class Authority {
  readonly ca: CertKeyPair
  readonly #nowMs: number
  readonly #days: number
  /** Loopback names and addresses that were left out of certificates because the CA's name constraints forbid them. */
  readonly #leftOut = new Set<string>()

  /** @throws CommandFailed unless `ca` is valid now */
  constructor(ca: CertKeyPair, nowMs: number, days: number) {
    const { validFrom, validTo } = ca.certificate
    if (Date.parse(validTo) <= nowMs) {
      throw new CommandFailed(`${ca.stem}.crt ${validityText(ca.certificate, nowMs)}. ${remedyFor(ca)}`)
    }
    if (Date.parse(validFrom) > nowMs) {
      const start = new Date(validFrom).toISOString()
      throw new CommandFailed(`${ca.stem}.crt is not valid before ${start}. Check the clock of this machine`)
    }
    this.ca = ca
    this.#nowMs = nowMs
    this.#days = days
  }

  /** Creates a self-signed CA. `stem` is the path of its files without `.crt` and `.key`. */
  static async create(stem: string, nowMs: number, days: number): Promise<Authority> {
    const key = newKey()
    // A random suffix makes the name unique. During a rotation two CAs share a file, and must not be confused.
    const subject = { commonName: `quorate CA ${randomBytes(4).toString('hex')}` }
    const profile: CertificateProfile = {
      subject,
      hosts: [],
      keyUsages: ['keyCertSign', 'cRLSign'],
      sides: [],
      isCa: true,
    }
    const certificate = await signRoot(profile, key, nowMs, days)
    return new Authority({ stem, key, certificate, all: [certificate] }, nowMs, days)
  }

  /**
   * Renews a CA's certificate with the same key and name, so that the old and the new verify the same certificates.
   * @throws CommandFailed unless it is a root
   */
  static async renew(ca: CertKeyPair, nowMs: number, days: number): Promise<Authority> {
    if (!isRoot(ca)) throw new CommandFailed(`${ca.stem}.crt is not a root CA. ${remedyFor(ca)}`)
    return new Authority(withCertificate(ca, await signRoot(ca.certificate, ca.key, nowMs, days)), nowMs, days)
  }

  /** Warnings about the certificates issued so far: a validity that the CA's expiry cuts short, or omitted hosts. */
  get warnings(): string[] {
    const { ca } = this
    const warnings: string[] = []
    if (this.#endMs() < this.#nowMs + this.#days * DAY_MS) {
      const validity = validityText(ca.certificate, this.#nowMs)
      warnings.push(`${ca.stem}.crt is ${validity}, and no certificate for longer. ${remedyFor(ca)}`)
    }
    if (this.#leftOut.size > 0) {
      const hosts = [...this.#leftOut].join(', ')
      warnings.push(`the name constraints of ${ca.stem}.crt forbid ${hosts}. Connect to members by their own hosts`)
    }
    return warnings
  }

  /** Reports whether the name constraints of the CA and its issuers allow a host. */
  allows(host: string): boolean {
    return this.#forbidden(host) === undefined
  }

  /** Returns `hosts`, followed by the loopback names and addresses that the CA allows. */
  withLocalHosts(hosts: readonly string[]): string[] {
    return [...new Set([...hosts, ...this.#withoutForbiddenLocals(LOCAL_HOSTS)])]
  }

  /**
   * Makes a key and its certificate.
   * @throws CommandFailed if the certificate does not verify
   */
  async issue(stem: string, profile: Pick<CertificateProfile, 'subject' | 'sides' | 'hosts'>): Promise<CertKeyPair> {
    const key = newKey()
    const certificate = await this.#sign(stem, { ...profile, keyUsages: ['digitalSignature'], isCa: false }, key)
    return { stem, key, certificate, all: [certificate, ...this.#intermediates([])] }
  }

  /**
   * Makes a certificate like an earlier one, for `key`. Without `hosts` it keeps the earlier ones, except for local
   * hosts that the CA forbids.
   * @throws CommandFailed if the certificate does not verify
   */
  async reissue(pair: CertKeyPair, key: KeyObject, hosts?: readonly string[]): Promise<CertKeyPair> {
    const earlier = hostsOf(pair.certificate)
    const allowed = [...earlier.slice(0, 1), ...this.#withoutForbiddenLocals(earlier.slice(1))]
    const changed = hosts ?? (allowed.length < earlier.length ? allowed : undefined)
    const certificate = await this.#sign(pair.stem, pair.certificate, key, changed)
    const further = pair.all.filter((each) => each !== pair.certificate)
    return { stem: pair.stem, key, certificate, all: [certificate, ...this.#intermediates(further)] }
  }

  /**
   * Returns the intermediate CAs that go into a certificate's file, so that the other side needs only the root.
   * `further` are the other certificates that the file had. They stay, unless the CA's chain has a replacement.
   */
  #intermediates(further: readonly X509Certificate[]): X509Certificate[] {
    const chain = chainOf(this.ca).filter((certificate) => !isRoot({ certificate }))
    const isReplaced = (old: X509Certificate): boolean =>
      chain.some(({ subject, issuer }) => subject === old.subject && issuer === old.issuer)
    return [...chain, ...further.filter((old) => !isReplaced(old))]
  }

  #endMs(): number {
    return Math.min(this.#nowMs + this.#days * DAY_MS, Date.parse(this.ca.certificate.validTo))
  }

  async #sign(stem: string, profile: CertificateProfile | X509Certificate, key: KeyObject, hosts?: readonly string[]) {
    const validity = { notBefore: new Date(this.#nowMs - BACKDATE_MS), notAfter: new Date(this.#endMs()) }
    const certificate = await issueCertificate(
      { profile, hosts, publicKey: createPublicKey(key), ...validity },
      this.ca,
    )
    const refusal = this.#refusalOf(certificate)
    if (refusal === undefined) return certificate
    throw new CommandFailed(`${stem}.crt would not verify with ${this.ca.stem}.crt: ${refusal}`)
  }

  /**
   * Returns why a client would reject the certificate, if any would. Applies Go's rules with this CA as the trust
   * anchor, and the name constraints as OpenSSL checks them.
   */
  #refusalOf(certificate: X509Certificate): string | undefined {
    const usages = certificate.keyUsage as readonly string[] | undefined
    const sides = (['server', 'client'] as const).filter((side) => usages?.includes(Usage[side]) ?? true)
    const hosts = hostsOf(certificate)
    const forbidden = hosts.map((host) => this.#forbidden(host)).find(Boolean)
    if (forbidden !== undefined) return `${forbidden}. Use hosts that the CA allows, or another CA`
    // If a certificate has no DNS name, OpenSSL applies the name constraints to a common name that contains a dot.
    const name = commonNameIn(certificate) ?? ''
    const isHostName = sides.includes('server') && name.includes('.') && hosts.every(isIp)
    if (isHostName && this.#forbidden(name, 'dns') !== undefined)
      return `OpenSSL takes the name ${name} for a DNS name that the CA forbids. Use a name without a dot`
    const cas = new TrustedCas([this.ca.certificate.toString()])
    const refusals = sides.map((usage) => cas.refusalOf([certificate], { usage, hosts: [], nowMs: this.#nowMs }))
    const refusal = refusals.find(Boolean)
    return refusal && `${refusal.text}. Use another CA`
  }

  #forbidden(host: string, kind: 'dns' | 'ip' = isIp(host) ? 'ip' : 'dns'): string | undefined {
    return chainOf(this.ca)
      .map((ca) => forbiddenHost(ca, host, kind))
      .find(Boolean)
  }

  #withoutForbiddenLocals(hosts: readonly string[]): string[] {
    const forbidden = hosts.filter((host) => LOCAL_HOSTS.includes(host) && !this.allows(host))
    for (const host of forbidden) this.#leftOut.add(host)
    return hosts.filter((host) => !forbidden.includes(host))
  }
}

/** Self-signs a root CA, which is valid at least a day longer than the `days` of the certificates that it issues. */
function signRoot(profile: CertificateProfile | X509Certificate, key: KeyObject, nowMs: number, days: number) {
  const notAfter = new Date(nowMs + Math.max(CA_DAYS, days + 1) * DAY_MS)
  const notBefore = new Date(nowMs - BACKDATE_MS)
  return issueCertificate({ profile, publicKey: createPublicKey(key), notBefore, notAfter }, { key })
}

const withCertificate = (pair: CertKeyPair, certificate: X509Certificate): CertKeyPair => ({
  ...pair,
  certificate,
  all: pair.all.map((each) => (each === pair.certificate ? certificate : each)),
})

const isRoot = ({ certificate }: Pick<CertKeyPair, 'certificate'>): boolean => certificate.verify(certificate.publicKey)

const remedyFor = (ca: CertKeyPair): string =>
  isRoot(ca) ? 'Extend it with "quorate cert renew --ca"' : 'Get a new certificate for its key from its issuer'
