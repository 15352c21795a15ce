// Creates a server's self-signed certificate (--auto-tls, --peer-auto-tls), as files that later starts use again.

import { generateKeyPairSync } from 'node:crypto'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { Clock, Logger } from '../../env/index.ts'
import { type CertificateProfile, issueCertificate } from './issue.ts'

export interface SelfSignedRequest {
  /** Directory with `cert.pem` and `key.pem`; created when it is missing. */
  readonly directory: string
  /** Names and addresses of the listeners; duplicates are kept. */
  readonly hosts: readonly string[]
  readonly validityYears: number
}

export interface KeyPairFiles {
  readonly certFile: string
  readonly keyFile: string
}

const DAY_MS = 24 * 60 * 60_000
/** The same subject and uses as in etcd's self-signed certificates. The hosts are added for each server. */
const PROFILE: Omit<CertificateProfile, 'hosts'> = {
  subject: { organization: 'etcd' },
  keyUsages: ['digitalSignature', 'keyEncipherment', 'cRLSign'],
  sides: ['server'],
  isCa: true,
}

/**
 * Returns the paths of the directory's certificate and key, and creates them if missing. They are never renewed.
 * @throws Error with etcd's text.
 */
export async function selfSignedPair(
  { directory, hosts, validityYears }: SelfSignedRequest,
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
): Promise<KeyPairFiles> {
  if (validityYears === 0) {
    const error = 'selfSignedCertValidity is invalid,it should be greater than 0'
    logger.warn('cannot generate cert', { error })
    throw new Error(error)
  }
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  const pair = { certFile: resolve(join(directory, 'cert.pem')), keyFile: resolve(join(directory, 'key.pem')) }
  if (existsSync(pair.certFile) && existsSync(pair.keyFile)) return pair
  const notBefore = new Date(clock.wallMs())
  const notAfter = new Date(clock.wallMs() + validityYears * 365 * DAY_MS)
  if (Number.isNaN(notAfter.getTime()) || notAfter.getUTCFullYear() > 9999) {
    throw new Error('x509: cannot represent time as GeneralizedTime')
  }
  logger.warn('automatically generate certificates', {
    'certificate-validity-bound-not-after': notAfter.toISOString(),
  })
  const { publicKey, privateKey: key } = generateKeyPairSync('ec', { namedCurve: 'P-521' })
  const certificate = await issueCertificate(
    { profile: { ...PROFILE, hosts }, publicKey, notBefore, notAfter },
    { key },
  )
  writeFileSync(pair.certFile, certificate.toString())
  logger.info('created cert file', { path: pair.certFile })
  writeFileSync(pair.keyFile, key.export({ type: 'sec1', format: 'pem' }), { mode: 0o600 })
  logger.info('created key file', { path: pair.keyFile })
  return pair
}
