// Signs certificates with the CA of a directory, and decides their keys and their validity.

import { type KeyObject, type X509Certificate, createPublicKey, generateKeyPairSync, randomBytes } from 'node:crypto'
import { type Profile, issueCertificate } from '../../../net/index.js'
import { type FlagValues, uintFlag } from '../common/flags.js'
import { CommandFailed, badArguments } from '../common/run.js'
import type { Pair } from './directory.js'

const DAY_MS = 24 * 60 * 60_000
const CA_DAYS = 3650
const DAYS_MAX = 36_500
/** Certificates start earlier, for machines whose clocks are behind. */
const BACKDATE_MS = 60 * 60_000

export const DAYS_FLAG = uintFlag('days', '365', 'validity of the certificates of members and clients')

/** @throws CommandFailed */
export function daysOf(flags: FlagValues): number {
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
export const certificatesText = ({ all }: Pair): string => all.join('')

export class Authority {
  readonly ca: Pair
  readonly #nowMs: number
  readonly #days: number

  /** @throws CommandFailed unless `ca` is valid now */
  constructor(ca: Pair, nowMs: number, days: number) {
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

  /** Makes a new CA, whose files are to be at `stem`. */
  static async create(stem: string, nowMs: number, days: number): Promise<Authority> {
    const key = newKey()
    // While a CA is replaced, two are in one file. Their names keep verifiers from confusing them.
    const subject = { commonName: `quorate CA ${randomBytes(4).toString('hex')}` }
    const profile: Profile = { subject, hosts: [], keyUsages: ['keyCertSign', 'cRLSign'], sides: [], isCa: true }
    const certificate = await signRoot(profile, key, nowMs, days)
    return new Authority({ stem, key, certificate, all: [certificate] }, nowMs, days)
  }

  /**
   * Extends a CA with its key and its name, so that the old and the new one verify the same certificates.
   * @throws CommandFailed unless it is a root
   */
  static async renew(ca: Pair, nowMs: number, days: number): Promise<Authority> {
    if (!isRoot(ca)) throw new CommandFailed(`${ca.stem}.crt is not a root CA. ${remedyFor(ca)}`)
    return new Authority(withCertificate(ca, await signRoot(ca.certificate, ca.key, nowMs, days)), nowMs, days)
  }

  /** Says that certificates end with the CA, if they do. */
  get warning(): string | undefined {
    const { ca } = this
    if (this.#endMs === this.#nowMs + this.#days * DAY_MS) return undefined
    return `${ca.stem}.crt is ${validityText(ca.certificate, this.#nowMs)}, and no certificate for longer. ${remedyFor(ca)}`
  }

  /** Makes a key and its certificate. */
  async issue(stem: string, commonName: string, sides: Profile['sides'], hosts: readonly string[]): Promise<Pair> {
    const key = newKey()
    const profile: Profile = { subject: { commonName }, hosts, keyUsages: ['digitalSignature'], sides, isCa: false }
    const certificate = await this.#sign(profile, key)
    return { stem, key, certificate, all: [certificate] }
  }

  /** Makes a certificate with the names of an earlier one, for `key`. */
  async reissue(pair: Pair, key: KeyObject): Promise<Pair> {
    return { ...withCertificate(pair, await this.#sign(pair.certificate, key)), key }
  }

  get #endMs(): number {
    return Math.min(this.#nowMs + this.#days * DAY_MS, Date.parse(this.ca.certificate.validTo))
  }

  #sign(holder: Profile | X509Certificate, key: KeyObject): Promise<X509Certificate> {
    const validity = { notBefore: new Date(this.#nowMs - BACKDATE_MS), notAfter: new Date(this.#endMs) }
    return issueCertificate({ holder, publicKey: createPublicKey(key), ...validity }, this.ca)
  }
}

/** A root lasts at least a day longer than the certificates that are made with it. */
function signRoot(holder: Profile | X509Certificate, key: KeyObject, nowMs: number, days: number) {
  const notAfter = new Date(nowMs + Math.max(CA_DAYS, days + 1) * DAY_MS)
  const notBefore = new Date(nowMs - BACKDATE_MS)
  return issueCertificate({ holder, publicKey: createPublicKey(key), notBefore, notAfter }, { key })
}

const withCertificate = (pair: Pair, certificate: X509Certificate): Pair => ({
  ...pair,
  certificate,
  all: pair.all.map((each) => (each === pair.certificate ? certificate : each)),
})

const isRoot = ({ certificate }: Pair): boolean => certificate.verify(certificate.publicKey)

const remedyFor = (ca: Pair): string =>
  isRoot(ca) ? 'Extend it with "quorate cert renew --ca"' : 'Get a new certificate for its key from its issuer'
