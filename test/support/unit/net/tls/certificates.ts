// Test support: creates CAs and certificates as files.

import { spawnSync } from 'node:child_process'
import { type KeyObject, X509Certificate, createPrivateKey, generateKeyPairSync } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Holder, type Signer, certificateOf, revocationListOf } from './x509.ts'

/** Reason for skipping tests that run `openssl`; false when they can run. That of macOS is LibreSSL, which differs. */
export const missingOpenssl: string | false = /^OpenSSL [3-9]/.test(String(spawnSync('openssl', ['version']).stdout))
  ? false
  : 'OpenSSL 3 is missing (apt-get install openssl)'

export interface CertificateOptions {
  /** `serverAuth`, `clientAuth`, both or empty; default: both. */
  readonly usage?: string
  /** As openssl reads them; default: 127.0.0.1, localhost and `<name>.example`. Empty: none. */
  readonly names?: string
  /** Common name. Default: the name of its files. */
  readonly commonName?: string
  readonly isCa?: boolean
  /** Private key; default: a new one on P-256. */
  readonly key?: KeyObject
}

const newKey = (): KeyObject => generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey
const listOf = (text: string): string[] => (text === '' ? [] : text.split(','))

/** A temporary directory of certificates: `<name>.crt` and `<name>.key`. */
export class CertificateLab {
  readonly directory = mkdtempSync(join(tmpdir(), 'certificates-'))
  readonly #revoked = new Map<string, X509Certificate[]>()

  close(): void {
    rmSync(this.directory, { recursive: true, force: true })
  }

  path(name: string): string {
    return join(this.directory, name)
  }

  read(name: string): Buffer {
    return readFileSync(this.path(name))
  }

  text(name: string): string {
    return this.read(name).toString()
  }

  key(name: string): KeyObject {
    return createPrivateKey(this.read(`${name}.key`))
  }

  createCa(name: string): void {
    const key = newKey()
    this.#write(name, { subject: `/CN=${name}`, key, isCa: true, usages: [], names: [] }, { key })
    this.#revoked.delete(name)
  }

  /** Signed by `ca`, which may itself be a signed certificate. */
  certificate(ca: string, name: string, options: CertificateOptions = {}): void {
    const { usage = 'serverAuth,clientAuth', commonName = name, isCa = false, key = newKey() } = options
    const names = listOf(options.names ?? `IP:127.0.0.1,DNS:localhost,DNS:${name}.example`)
    this.#write(name, { subject: `/CN=${commonName}`, key, isCa, usages: listOf(usage), names }, this.#signer(ca))
  }

  /** Writes `<ca>.crl` (DER) and `<ca>.crl.pem`, which list these certificates and those revoked before. */
  revoke(ca: string, ...names: readonly string[]): void {
    const revoked = [...(this.#revoked.get(ca) ?? []), ...names.map((name) => this.#certificate(name))]
    this.#revoked.set(ca, revoked)
    const list = revocationListOf(revoked, this.#signer(ca))
    writeFileSync(this.path(`${ca}.crl`), list)
    const lines = list.toString('base64').replace(/.{1,64}/g, '$&\n')
    writeFileSync(this.path(`${ca}.crl.pem`), `-----BEGIN X509 CRL-----\n${lines}-----END X509 CRL-----\n`)
  }

  /** Only for tests that `missingOpenssl` skips. */
  openssl(...args: readonly string[]): string {
    const { status, stdout, stderr } = spawnSync('openssl', args, { cwd: this.directory })
    if (status !== 0) throw new Error(`openssl ${args.join(' ')}: ${stderr.toString()}`)
    return stdout.toString()
  }

  #certificate(name: string): X509Certificate {
    return new X509Certificate(this.read(`${name}.crt`))
  }

  #signer(name: string): Required<Signer> {
    return { key: this.key(name), certificate: this.#certificate(name) }
  }

  #write(name: string, holder: Holder, signer: Signer): void {
    writeFileSync(this.path(`${name}.key`), holder.key.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 })
    writeFileSync(this.path(`${name}.crt`), certificateOf(holder, signer).toString())
  }
}
