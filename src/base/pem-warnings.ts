// Logs what an operator should know about a PEM file that a server or proxy has read.

import { type Pem, decodePem } from './pem.ts'

interface Warner {
  warn(message: string, fields: Readonly<Record<string, unknown>>): void
}

/** Warns of skipped blocks, and of a block that etcd would not read. `pem` is the result of `readPem(bytes)`. */
export function warnOfPem(logger: Warner, file: string, bytes: Uint8Array, pem: Pem): void {
  for (const cause of pem.skipped) logger.warn('skipped a PEM block', { file, cause })
  const byGo = new Set(decodePem(Buffer.from(bytes).toString('latin1')).blocks.map(({ der }) => der.toString('latin1')))
  const lost = pem.blocks.find(({ der }) => !byGo.has(der.toString('latin1')))
  if (lost === undefined) return
  const remedy = 'save the file as UTF-8 without a byte order mark, with a line feed after each line'
  logger.warn('read a PEM block that etcd would skip', { file, line: lost.line, remedy })
}
