// Reads the CAs, certificates and keys that a command or a variable names.

import { readOperatorFileSync } from '../files/index.ts'
import { type TlsInput, tlsInput } from './tls-input.ts'

export type Warn = (text: string) => void

const printWarning: Warn = (text) => void process.stderr.write(`Warning: ${text}\n`)

/**
 * Reads a CA bundle. A file without a usable CA causes only a warning, since the connection may not need one.
 * @throws Error if it cannot be read
 */
export function readCaBundle(path: string, warn = printWarning): Buffer {
  const { pem, problem } = readInput('ca', path, warn)
  if (problem !== undefined) warn(problem)
  return pem
}

/**
 * Reads a certificate and its key. Invalid content is returned as `problem`, since it matters only if TLS is used.
 * @throws Error if a file cannot be read
 */
export function readCertAndKey(certFile: string, keyFile: string, warn = printWarning) {
  const [cert, key] = [readInput('cert', certFile, warn), readInput('key', keyFile, warn)]
  return { cert: cert.pem, key: key.pem, problem: cert.problem ?? key.problem }
}

function readInput(kind: 'ca' | 'cert' | 'key', path: string, warn: Warn): TlsInput {
  const input = tlsInput(kind, readOperatorFileSync(path))
  for (const cause of input.skipped) warn(`${path}: skipped the PEM block at ${cause}`)
  return { ...input, problem: input.problem && `${path}: ${input.problem}` }
}
