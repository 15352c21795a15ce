// Reads the password of root, from --quorate-root-password-file or from ETCD_ROOT_PASSWORD.

import { decodeStrictly, linesOf } from '../../base/index.ts'
import { PASSWORD_BYTES_MAX } from '../../core/auth/index.ts'
import type { FileSystem } from '../../env/index.ts'
import type { ServerConfig } from '../config/index.ts'
import { StartFailed } from '../start-failed.ts'

const FILE_BYTES_MAX = 64 * 1024

export interface PasswordFile {
  /** The file's text as an editor shows it: decoded, and without the blank lines around it. */
  readonly password: string
  /** Set if `password` is unusable. The error is thrown only if root has yet to be created. */
  readonly refusal: StartFailed | undefined
}

type Files = Pick<FileSystem, 'readOperatorFile'>

type Sources = Pick<ServerConfig, 'flags' | 'rootPassword'>

const FLAG = '--quorate-root-password-file'
const VARIABLE = 'ETCD_ROOT_PASSWORD'

const refused = (error: unknown, source?: string): StartFailed =>
  new StartFailed(`failed to read ${source === VARIABLE ? VARIABLE : FLAG}`, { error })

/** Names the setting that has the password, for messages; undefined if the member has none. */
export const rootPasswordSetting = ({ flags, rootPassword }: Sources): string | undefined =>
  flags['quorate-root-password-file'] !== '' ? FLAG : rootPassword === '' ? undefined : VARIABLE

/** Returns a function that reads the password anew at each call; undefined if the member has none. */
export function rootPasswordReader(config: Sources, fs: Files): (() => Promise<PasswordFile>) | undefined {
  const path = config.flags['quorate-root-password-file']
  if (path !== '') return () => readRootPassword(fs, path)
  if (config.rootPassword === '') return undefined
  // Like a file, a variable from a Kubernetes secret may end with a newline.
  return async () => passwordIn(Buffer.from(config.rootPassword), VARIABLE)
}

/** @throws StartFailed */
export async function readRootPassword(fs: Files, path: string): Promise<PasswordFile> {
  const bytes = await fs.readOperatorFile(path, FILE_BYTES_MAX).catch((error: unknown) => {
    throw refused(error)
  })
  return passwordIn(bytes, path)
}

function passwordIn(bytes: Uint8Array, source: string): PasswordFile {
  const text = decodeStrictly(bytes)
  if (text.ok && /^(?:\r?\n)?$/.test(text.value)) throw refused(new Error(`${source} is empty`), source)
  const lines = text.ok ? linesOf(text.value) : []
  const password = lines.filter((line) => line.trim() !== '').join('\n')
  const flaw = text.ok ? flawOf(password) : text.error
  return { password, refusal: flaw === undefined ? undefined : refused(new Error(`${source} ${flaw}`), source) }
}

function flawOf(password: string): string | undefined {
  if (password === '') return 'is empty'
  // UTF-16 of Greek or Cyrillic letters has control characters in place of zeros. U+FFFD is left by a lossy conversion.
  if (/[^\P{Cc}\t\n]|\ufffd/u.test(password))
    return 'has control characters or U+FFFD; type the password again, and save it as UTF-8'
  if (password.includes('\n')) return 'has several lines; it must have only the password'
  const sizeBytes = Buffer.byteLength(password)
  return sizeBytes > PASSWORD_BYTES_MAX
    ? `has a password of ${sizeBytes} bytes; the limit is ${PASSWORD_BYTES_MAX}`
    : undefined
}
