// Test support: creates CAs and certificates as files with the openssl command.

import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Reason for skipping such tests; false when they can run. */
export const missingOpenssl: string | false =
  spawnSync('openssl', ['version']).status === 0 ? false : 'openssl is missing (apt-get install openssl)'

export interface CertificateOptions {
  /** `serverAuth`, `clientAuth` or both; default: both. */
  readonly usage?: string
  /** As openssl reads them; default: 127.0.0.1, localhost and `<name>.example`. Empty: none. */
  readonly names?: string
  /** Common name. Default: the name of its files. */
  readonly commonName?: string
  /** Lines beside those for usage and names. */
  readonly extensions?: readonly string[]
}

const EC_KEY = ['-nodes', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256']

/** A temporary directory of certificates: `<name>.crt` and `<name>.key`. */
export class CertificateLab {
  readonly directory = mkdtempSync(join(tmpdir(), 'certificates-'))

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

  createCa(name: string): void {
    const files = ['-keyout', `${name}.key`, '-out', `${name}.crt`]
    this.openssl('req', '-x509', '-subj', `/CN=${name}`, '-days', '30', ...EC_KEY, ...files)
    writeFileSync(this.path(`${name}.db`), '')
    writeFileSync(this.path(`${name}.db.attr`), '')
  }

  /** Signed by `ca`, or by a certificate that itself is signed (its chain goes into the file). */
  certificate(ca: string, name: string, options: CertificateOptions = {}): void {
    const { usage = 'serverAuth,clientAuth', names, commonName = name, extensions = [] } = options
    const subject = ['-subj', `/CN=${commonName}`, '-keyout', `${name}.key`, '-out', `${name}.csr`]
    this.openssl('req', '-new', ...EC_KEY, ...subject)
    const alternatives = names ?? `IP:127.0.0.1,DNS:localhost,DNS:${name}.example`
    const lines = [`extendedKeyUsage=${usage}`, ...(alternatives === '' ? [] : [`subjectAltName=${alternatives}`])]
    writeFileSync(this.path(`${name}.ext`), [...lines, ...extensions, ''].join('\n'))
    const signing = ['-CA', `${ca}.crt`, '-CAkey', `${ca}.key`, '-CAcreateserial', '-days', '30']
    this.openssl('x509', '-req', '-in', `${name}.csr`, ...signing, '-extfile', `${name}.ext`, '-out', `${name}.crt`)
  }

  /** Writes `<ca>.crl` (DER) and `<ca>.crl.pem`, which list these certificates. */
  revoke(ca: string, ...names: readonly string[]): void {
    const config = `${ca}.cnf`
    const section = [`database=${ca}.db`, 'default_md=sha256', 'default_crl_days=30', 'crl_extensions=v2']
    // An extension makes it a list of version 2, the only one that Go reads.
    section.push('[v2]', 'authorityKeyIdentifier=keyid')
    writeFileSync(this.path(config), ['[ca]', 'default_ca=x', '[x]', ...section, ''].join('\n'))
    const signer = ['-config', config, '-cert', `${ca}.crt`, '-keyfile', `${ca}.key`]
    for (const name of names) this.openssl('ca', ...signer, '-revoke', `${name}.crt`)
    this.openssl('ca', ...signer, '-gencrl', '-out', `${ca}.crl.pem`)
    this.openssl('crl', '-in', `${ca}.crl.pem`, '-outform', 'DER', '-out', `${ca}.crl`)
  }

  openssl(...args: readonly string[]): string {
    const { status, stdout, stderr } = spawnSync('openssl', args, { cwd: this.directory })
    if (status !== 0) throw new Error(`openssl ${args.join(' ')}: ${stderr.toString()}`)
    return stdout.toString()
  }
}
