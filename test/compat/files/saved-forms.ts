// Saves a text again as editors, shells, mail programs and people do.
import type { SeededRandom } from '#support/base.ts'

export interface Saved {
  /** The choices that were made, for a failure's message. */
  readonly how: string
  readonly bytes: Buffer
}

type Edits = Readonly<Record<string, (text: string) => string>>

const ENDINGS: Edits = {
  'last line end': (text) => text,
  'no last line end': (text) => text.trimEnd(),
  'blank last line': (text) => `${text}\n`,
  'blank first line': (text) => `\n${text}`,
  'last line of spaces': (text) => `${text}  \n`,
}
const LINE_ENDS = { LF: '\n', CRLF: '\r\n', CR: '\r', CRCRLF: '\r\r\n' }
const wide = (text: string): Buffer => Buffer.from(text, 'utf16le')
const ENCODINGS: Readonly<Record<string, (text: string) => Buffer>> = {
  'UTF-8': (text) => Buffer.from(text),
  'UTF-8 with BOM': (text) => Buffer.from(`\ufeff${text}`),
  'UTF-16LE with BOM': (text) => wide(`\ufeff${text}`),
  'UTF-16BE with BOM': (text) => wide(`\ufeff${text}`).swap16(),
}

/** Encodings that only a guess could read. */
export const UNMARKED: typeof ENCODINGS = { 'UTF-16LE': wide, 'UTF-16BE': (text) => wide(text).swap16() }

/** Saves `text` below a comment, in the code page of Windows. */
export const withLatin1Comment = (text: string): Buffer =>
  Buffer.concat([Buffer.from('# Soci\u00e9t\u00e9 M\u00fcller\r\n', 'latin1'), Buffer.from(text)])

/** Keeps what an editor shows of `text`, which has a last line end. */
export function saved(text: string, { pick }: SeededRandom): Saved {
  const [ending, edit] = pick(Object.entries(ENDINGS))
  const [lineEnd, characters] = pick(Object.entries(LINE_ENDS))
  const [encoding, encode] = pick(Object.entries(ENCODINGS))
  return { how: `${ending}, ${lineEnd}, ${encoding}`, bytes: encode(edit(text).replaceAll('\n', characters)) }
}

const rewrapped = (width: number) => (pem: string) =>
  pem.replace(/^[\w+/=\n]+$/m, (body) => body.replaceAll('\n', '').replace(new RegExp(`.{${width}}(?=.)`, 'g'), '$&\n'))

/** Edits of one PEM block after which it still counts. */
export const HARMLESS: Edits = {
  unchanged: (pem) => pem,
  'spaces at line ends': (pem) => pem.replaceAll('\n', ' \t\n'),
  'blank lines': (pem) => pem.replaceAll('\n', '\n\n'),
  'comment with dashes': (pem) => `# ----- renewed: today -----\n${pem}----------\n`,
  'attributes of PKCS #12': (pem) => `Bag Attributes\n    localKeyID: 01\n${pem}`,
  header: (pem) => pem.replace('\n', '\nComment: mine\n\n'),
  'indented content': (pem) => pem.replace(/^(?=[\w+/=])/gm, '    '),
  'lines of 76': rewrapped(76),
  'one line': rewrapped(10_000),
}

/** Edits of one PEM block after which it is skipped. */
export const HARMFUL: Edits = {
  'commented out': (pem) => pem.replace(/^(?=.)/gm, '# '),
  'BEGIN commented out': (pem) => `#${pem}`,
  'END commented out': (pem) => pem.replace('-----END', '#$&'),
  indented: (pem) => pem.replace(/^(?=.)/gm, '  '),
  'quoted in a mail': (pem) => pem.replace(/^(?=.)/gm, '> '),
  'in quotes': (pem) => `"${pem.trimEnd()}"\n`,
  'line ends as spaces': (pem) => `${pem.replaceAll('\n', ' ')}\n`,
  'line ends as \\n': (pem) => `${pem.replaceAll('\n', '\\n')}\n`,
  'typographic dashes': (pem) => pem.replaceAll('-----', '\u2014\u2013'),
  'lost first dash': (pem) => pem.slice(1),
  'lost character': (pem) => pem.replace(/\n./, '\n'),
  'prompt after END': (pem) => `${pem.trimEnd()}%\n`,
}
