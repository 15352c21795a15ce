// The reader of PEM (RFC 7468), with the verdicts of Go's encoding/pem. OpenSSL has other ones, so it gets only the
// output of `pemText`.

import { fileText } from './file-text.js'

export interface PemBlock {
  readonly type: string
  readonly der: Buffer
  /** Line of its BEGIN, from 1. */
  readonly line: number
  readonly isEncrypted: boolean
}

export interface Pem {
  readonly blocks: readonly PemBlock[]
  /** The first blocks that do not count, each as `line 7: cause`. */
  readonly skipped: readonly string[]
  /** Whether the file starts like DER or PKCS #12. */
  readonly isBinary: boolean
}

/** Further skipped blocks are not reported. */
const SKIPPED_MAX = 20
const BEGIN = '-----BEGIN '
const END = '-----END '
const MISPLACED = 'is damaged, indented or not alone on its line'
export const COMMENTED_OUT = 'it is commented out'

/**
 * Reads a file in any encoding of `fileText`, also one that `cat` has joined from files without a last line end.
 * Differs: Go skips the blocks that these affect.
 */
export const readPem = (bytes: Uint8Array): Pem => decodePem(fileText(bytes), true)

/**
 * A block runs from the last BEGIN before an END to that END. Both stand at the start of a line, name the same type,
 * and have only blanks after them. Between them are lines of headers, and then base64. Differs: Go gives up on
 * the rest of a file at an empty block whose END line has a colon.
 */
export function decodePem(text: string, splitsJoined = false): Pem {
  const blocks: PemBlock[] = []
  const skipped: string[] = []
  /** The block whose END is awaited: the line of its BEGIN, and its lines from that one on. */
  let open: { readonly line: number; readonly rows: string[] } | undefined
  const skip = (line: number, why: string): void => {
    if (skipped.length < SKIPPED_MAX) skipped.push(`line ${line}: ${why}`)
  }
  const close = (end?: string): void => {
    if (open === undefined) return
    const block = blockOf(open.line, open.rows, end)
    if (typeof block === 'string') skip(open.line, block)
    else blocks.push(block)
    open = undefined
  }
  const take = (row: string, line: number): void => {
    if (row.startsWith(END)) {
      if (open === undefined) skip(line, 'END has no BEGIN')
      close(row)
    } else if (row.includes(BEGIN) || (/[-\u2010-\u2015]BEGIN\s/.test(row) && !row.includes(':'))) {
      // Also a damaged BEGIN opens a block, so that its line is reported.
      close()
      open = { line, rows: [row] }
    } else open?.rows.push(row)
  }
  text.split(/\r?\n/).forEach((row, i) => {
    const joint = splitsJoined && row.startsWith(END) ? row.indexOf(`-----${BEGIN}`) : -1
    if (joint > 0) take(row.slice(0, joint + 5), i + 1)
    take(joint > 0 ? row.slice(joint + 5) : row, i + 1)
  })
  close()
  // A sequence, with a length or a tag that is no text.
  return { blocks, skipped, isBinary: /^0.{0,3}[^\t\n -~]/s.test(text) }
}

/** Returns the block, or why it is skipped. */
function blockOf(line: number, [begin = '', ...rows]: readonly string[], end: string | undefined): PemBlock | string {
  if (/^\s*(#|;|\/\/)/.test(begin)) return COMMENTED_OUT
  const type = begin.lastIndexOf(BEGIN) === 0 ? /^.{11}(.*)-----[ \t]*$/s.exec(begin)?.[1] : undefined
  if (type === undefined) return `its BEGIN ${MISPLACED}`
  const wanted = `${END}${type}-----`
  if (!end?.startsWith(wanted) || /[^ \t]/.test(end.slice(wanted.length))) return `its END ${MISPLACED}, or is missing`
  const start = rows.findIndex((row) => !row.includes(':'))
  const headers = rows.splice(0, start < 0 ? rows.length : start)
  const body = rows.join('').replace(/[ \t\r]/g, '')
  if (body.length % 4 !== 0 || !/^[A-Za-z0-9+/]*={0,2}$/.test(body) || (start < 0 && headers.length > 0))
    return 'it is not valid base64'
  const isEncrypted = [type, ...headers].join().includes('ENCRYPTED')
  return { type, der: Buffer.from(body, 'base64'), line, isEncrypted }
}

/** Encodes blocks in the strict form. */
export const pemText = (blocks: readonly Pick<PemBlock, 'type' | 'der'>[]): string =>
  blocks
    .map(
      ({ type, der }) =>
        `${BEGIN}${type}-----\n${der.toString('base64').replace(/.{1,64}/g, '$&\n')}${END}${type}-----\n`,
    )
    .join('')

/** Returns what may explain that a file lacks a usable block, in brackets after a space; empty if nothing does. */
export function pemCause({ blocks, skipped, isBinary }: Pem, path = ''): string {
  const cause = isBinary
    ? 'the file is binary, such as DER, not PEM'
    : blocks.some(({ isEncrypted }) => isEncrypted)
      ? 'the key is encrypted; remove its passphrase'
      : skipped[0] && `skipped the block at ${skipped[0]}`
  return cause ? ` (${path && `${path}: `}${cause})` : ''
}

/** Returns the first private key, as Go's `tls.X509KeyPair` chooses it. */
export const keyBlockOf = ({ blocks }: Pem): PemBlock | undefined =>
  blocks.find(({ type }) => /(^| )PRIVATE KEY$/.test(type))
