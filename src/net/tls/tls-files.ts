// Loads certificates, keys and CAs from files, again after each change. Errors have Go's text.

import { type KeyObject, X509Certificate, createPrivateKey } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { createSecureContext } from 'node:tls'
import { asError } from '../../base/index.js'
import { withGoKeySizes } from '../../trust/index.js'
import { type TlsError, plainText } from './handshake-text.js'

/** PEM texts; chains are allowed. */
export interface TlsMaterial {
  readonly cert: Uint8Array
  readonly key: Uint8Array
}

/** Called when files were replaced. With an error they are invalid, and the last valid ones stay in use. */
export type OnReplaced = (paths: readonly string[], error: Error | undefined) => void

/**
 * Returns a function for the current certificate and key. It reads them again when size, time or inode of a file has
 * changed. While they do not match, for example between the replacement of one and the other, it returns the last valid
 * pair.
 * @throws with Go's text when they are invalid at the start
 */
export function tlsFiles(certFile: string, keyFile: string, onReplaced?: OnReplaced): () => TlsMaterial {
  const read = (): TlsMaterial => readPair(certFile, keyFile)
  const readWhole = (): TlsMaterial => {
    checkWhole(readFile(certFile))
    return read()
  }
  return lastGood([certFile, keyFile], read, readWhole, onReplaced)
}

/**
 * Returns a function for the certificates in a file, each as PEM, read again like `tlsFiles`. An empty list trusts no
 * client.
 * @throws with Go's text
 */
export function trustedCas(path: string, onReplaced?: OnReplaced): () => readonly string[] {
  const readWhole = (): readonly string[] => {
    const found = readCas(path)
    if (found.length === 0) throw new Error('the file holds no certificate')
    checkWhole(readFile(path))
    return found
  }
  return lastGood([path], () => readCas(path), readWhole, onReplaced)
}

function lastGood<T>(
  paths: readonly string[],
  first: () => T,
  next: () => T,
  onReplaced: OnReplaced | undefined,
): () => T {
  const look = (): string => {
    try {
      return paths.map(stamp).join(' ')
    } catch (error) {
      return String(error)
    }
  }
  let seen = look()
  let value = first()
  return () => {
    const now = look()
    if (now === seen) return value
    seen = now
    try {
      value = next()
      onReplaced?.(paths, undefined)
    } catch (error) {
      onReplaced?.(paths, asError(error))
    }
    return value
  }
}

/** A file that is being written may end within a certificate. */
const checkWhole = (pem: Uint8Array): void => {
  if (Buffer.from(pem).toString('latin1').replaceAll(BLOCK, '').includes('-----')) {
    throw new Error('the file ends within a certificate')
  }
}

function readCas(path: string): string[] {
  return pemBlocks(readFile(path).toString('latin1'))
    .filter(({ type }) => type === 'CERTIFICATE')
    .map(({ text }) => {
      parseCertificate(text)
      return text
    })
}

/**
 * Reads a certificate and its key, and checks that a handshake with them can succeed: Go clients accept fewer kinds of
 * keys than OpenSSL.
 * @throws with Go's text
 */
export function readPair(certFile: string, keyFile: string): TlsMaterial {
  const [cert, key] = [readFile(certFile), readFile(keyFile)]
  const { publicKey, certificate } = parseCertificate(leafBlock(cert.toString('latin1')))
  const problem = keyProblem(publicKey)
  if (problem !== undefined) throw new Error(problem)
  const privateKey = parseKey(keyBlock(key.toString('latin1')))
  if (publicKey.asymmetricKeyType !== privateKey.asymmetricKeyType) {
    throw new Error('tls: private key type does not match public key type')
  }
  if (!certificate.checkPrivateKey(privateKey)) throw new Error('tls: private key does not match public key')
  try {
    createSecureContext({ cert, key, ciphers: withGoKeySizes() })
  } catch (error) {
    throw new Error(plainText(error as TlsError), { cause: error })
  }
  return { cert, key }
}

/** Curves that TLS clients offer, among those that Go and OpenSSL know. */
const CURVES: ReadonlySet<string> = new Set(['prime256v1', 'secp384r1', 'secp521r1'])
const RSA_BITS_MIN = 1024

/** Returns the reason why etcd's clients reject such a key; undefined for a good one. */
const keyProblem = ({ asymmetricKeyType: type, asymmetricKeyDetails: details }: KeyObject): string | undefined => {
  if (type === 'ed25519') return undefined
  if (type === 'ec') return CURVES.has(details?.namedCurve ?? '') ? undefined : 'x509: unsupported elliptic curve'
  if (type !== 'rsa') return `tls: unsupported public key algorithm ${type}`
  const bits = details?.modulusLength ?? 0
  return bits < RSA_BITS_MIN ? `crypto/rsa: ${bits}-bit keys are insecure` : undefined
}

const leafBlock = (pem: string): string => {
  const blocks = pemBlocks(pem)
  const leaf = blocks.find(({ type }) => type === 'CERTIFICATE')
  if (leaf !== undefined) return leaf.text
  if (blocks.length === 0) throw new Error('tls: failed to find any PEM data in certificate input')
  if (blocks.length === 1 && blocks[0]!.type.endsWith('PRIVATE KEY')) {
    throw new Error(
      'tls: failed to find certificate PEM data in certificate input, but did find a private key; PEM inputs may have been switched',
    )
  }
  throw new Error(
    `tls: failed to find "CERTIFICATE" PEM block in certificate input after skipping PEM blocks of the following types: ${typesOf(blocks)}`,
  )
}

const keyBlock = (pem: string): string => {
  const blocks = pemBlocks(pem)
  const key = blocks.find(({ type }) => type === 'PRIVATE KEY' || type.endsWith(' PRIVATE KEY'))
  if (key !== undefined) return key.text
  if (blocks.length === 0) throw new Error('tls: failed to find any PEM data in key input')
  if (blocks.length === 1 && blocks[0]!.type === 'CERTIFICATE') {
    throw new Error('tls: found a certificate rather than a key in the PEM for the private key')
  }
  throw new Error(
    `tls: failed to find PEM block with type ending in "PRIVATE KEY" in key input after skipping PEM blocks of the following types: ${typesOf(blocks)}`,
  )
}

interface PemBlock {
  readonly type: string
  readonly text: string
}

const BLOCK = /-----BEGIN ([A-Z0-9 ]+)-----\r?\n[^-]*-----END \1-----/g

const pemBlocks = (pem: string): PemBlock[] =>
  [...pem.matchAll(BLOCK)].map(([text, type = '']) => ({
    type,
    text,
  }))

const typesOf = (blocks: readonly PemBlock[]): string => `[${blocks.map(({ type }) => type).join(' ')}]`

const parseCertificate = (pem: string): { readonly certificate: X509Certificate; readonly publicKey: KeyObject } => {
  try {
    const certificate = new X509Certificate(pem)
    return { certificate, publicKey: certificate.publicKey }
  } catch (error) {
    throw new Error('x509: malformed certificate', { cause: error })
  }
}

const parseKey = (pem: string): ReturnType<typeof createPrivateKey> => {
  try {
    return createPrivateKey(pem)
  } catch (error) {
    throw new Error('tls: failed to parse private key', { cause: error })
  }
}

export function readFile(path: string): Buffer {
  try {
    return readFileSync(path)
  } catch (error) {
    throw inGoWords(error, path)
  }
}

/** Differs after each change of the file. */
export const stamp = (path: string): string => {
  try {
    const { mtimeMs, size, ino } = statSync(path)
    return `${mtimeMs}/${size}/${ino}`
  } catch (error) {
    throw inGoWords(error, path)
  }
}

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'open PATH: no such file or directory',
  ENOTDIR: 'open PATH: not a directory',
  EACCES: 'open PATH: permission denied',
  EISDIR: 'read PATH: is a directory',
}

const inGoWords = (error: unknown, path: string): Error => {
  const { code = '', message } = error as NodeJS.ErrnoException
  return new Error(REASONS[code]?.replace('PATH', () => path) ?? message, { cause: error })
}
