// Reads audit logs with their rotated files, in constant memory, also while their members write.
//
// Files are ordered by their first lines, since names do not give the order when both the member and logrotate rotate.
// Files with the same first line are copies of each other, as during a compression or `copytruncate`.

import { resolve } from 'node:path'
import { Readable, pipeline } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { errorCode, errorText } from '../../base/index.ts'
import { type AuditLine, AUDIT_GAP_CALL, AUDIT_REFUSALS_CALL, asciiJson, parseLine } from './line.ts'
import { type LogFile, isRotatedFrom, openLog } from './log-files.ts'

export interface ReadOptions {
  readonly isWanted: (line: AuditLine) => boolean
  /** Called for each position where lines are missing or corrupt. */
  readonly onLoss: (text: string) => void
}

type Lines = AsyncGenerator<AuditLine, undefined>

/** A file and its copies. */
interface LogPart {
  /** Time and number of the first line; empty and 0 if unknown. */
  readonly time: string
  readonly seq: number
  readonly files: LogFile[]
}

/** A longer line counts as corrupt. */
const LINE_MAX = 128 * 1024 * 1024
const CHUNK_BYTES = 64 * 1024

/**
 * Yields the wanted lines of all logs, merged by time.
 * @throws if a log is missing or cannot be read
 */
export async function* readLogs(paths: readonly string[], options: ReadOptions): Lines {
  const all = [...new Set(paths.map((path) => resolve(path)))]
  const files = new Map<string, LogFile>()
  const heads: { line: AuditLine; readonly rest: Lines }[] = []
  try {
    // A shell glob also names the rotated files. Those are skipped here, because `openLog` finds them itself.
    for (const path of all) if (!all.some((log) => isRotatedFrom(log, path))) await openLog(path, files, options.onLoss)
    const parts = await partsOf(files.values())
    while (heads.length > 0 || parts.length > 0) {
      const oldest = heads.length === 0 ? undefined : heads.reduce((a, b) => (b.line.time < a.line.time ? b : a))
      if (oldest === undefined || (parts.length > 0 && parts[0]!.time < oldest.line.time)) {
        const rest = readPart(parts.shift()!, options)
        const { value } = await rest.next()
        if (value !== undefined) heads.push({ line: value, rest })
        continue
      }
      yield oldest.line
      const { value } = await oldest.rest.next()
      if (value === undefined) heads.splice(heads.indexOf(oldest), 1)
      else oldest.line = value
    }
  } finally {
    for (const { rest } of heads) await rest.return(undefined)
    for (const { handle } of files.values()) await handle.close()
  }
}

/** Groups each file with its copies, and returns the groups oldest first. */
async function partsOf(files: Iterable<LogFile>): Promise<LogPart[]> {
  const parts = new Map<string, LogPart>()
  // A plain file comes before its compressed copy, which may be incomplete.
  for (const file of [...files].sort((a, b) => Number(isCompressed(a)) - Number(isCompressed(b)))) {
    const first = file.isRegular ? await firstLine(file) : undefined
    const id = first === undefined ? file.path.replace(/\.gz$/, '') : JSON.stringify(first)
    if (!parts.has(id)) parts.set(id, { time: first?.time ?? '', seq: Number(first?.['seq']) || 0, files: [] })
    parts.get(id)!.files.push(file)
  }
  return [...parts.values()].sort((a, b) => (a.time === b.time ? a.seq - b.seq : a.time < b.time ? -1 : 1))
}

async function firstLine(file: LogFile): Promise<AuditLine | undefined> {
  // Ignores corruption here; `readPart` reports it later.
  for await (const texts of readLines(file, () => undefined)) {
    for (const text of texts) {
      const line = parseLine(text)
      if (line !== undefined) return line
    }
  }
  return undefined
}

/** Reads a file, and from each copy the lines that follow those already read. */
async function* readPart({ files }: LogPart, { isWanted, onLoss }: ReadOptions): Lines {
  let lastNumber = 0
  for (const file of files) {
    const { path } = file
    const known = lastNumber
    let [number, corrupt, firstCorrupt] = [0, 0, 0]
    const onCorruption = (cause: string): void => {
      if (number >= known) onLoss(`${path}: damaged after line ${number}: ${cause}`)
    }
    for await (const texts of readLines(file, onCorruption)) {
      for (const text of texts) {
        if (++number <= known) continue
        const line = parseLine(text)
        if (line === undefined) {
          if (text.trim() !== '' && corrupt++ === 0) firstCorrupt = number
          continue
        }
        lastNumber = number
        if (line.call === AUDIT_GAP_CALL || line.call === AUDIT_REFUSALS_CALL)
          onLoss(`${path}:${number}: ${lossText(line)}`)
        else if (isWanted(line)) yield line
      }
    }
    if (corrupt > 0)
      onLoss(`${path}:${firstCorrupt}: skipped a damaged line${corrupt > 1 ? ` and ${corrupt - 1} more` : ''}`)
  }
}

function lossText({ call, dropped = '?', omitted = '?', since = '?', time }: AuditLine): string {
  const loss =
    call === AUDIT_GAP_CALL
      ? `${asciiJson(dropped)} lines were dropped`
      : `${asciiJson(omitted)} refused calls got no line`
  return `${loss} from ${asciiJson(since)} to ${asciiJson(time)}`
}

const isCompressed = ({ path }: LogFile): boolean => path.endsWith('.gz')

/** Yields the lines of a file from its start, some at a time, and leaves it open. */
async function* readLines(file: LogFile, onCorruption: (cause: string) => void): AsyncGenerator<string[]> {
  const raw = chunksOf(file)
  try {
    // The callback can ignore errors, since `pipeline` also passes them to the reader of its last stream.
    yield* splitLines(
      isCompressed(file) ? pipeline(Readable.from(raw, { objectMode: false }), createGunzip(), () => undefined) : raw,
    )
  } catch (error) {
    const [code, message] = [errorCode(error), errorText(error)]
    if (code?.startsWith('Z_') !== true) throw error
    onCorruption(message)
  }
}

async function* chunksOf({ handle, isRegular }: LogFile): AsyncGenerator<Buffer> {
  for (let position = 0; ;) {
    const { buffer, bytesRead } = await handle.read(
      Buffer.allocUnsafe(CHUNK_BYTES),
      0,
      CHUNK_BYTES,
      isRegular ? position : null,
    )
    if (bytesRead === 0) return
    position += bytesRead
    yield buffer.subarray(0, bytesRead)
  }
}

/** Yields the lines of each chunk. A byte order mark chooses the encoding. */
async function* splitLines(bytes: AsyncIterable<Buffer>): AsyncGenerator<string[]> {
  let decoder: InstanceType<typeof TextDecoder> | undefined
  let rest = ''
  for await (const chunk of bytes) {
    decoder ??= new TextDecoder({ fffe: 'utf-16le', feff: 'utf-16be' }[chunk.toString('hex', 0, 2)] ?? 'utf-8')
    const texts = decoder.decode(chunk, { stream: true }).split('\n')
    texts[0] = rest.length > LINE_MAX ? rest : rest + texts[0]!
    rest = texts.pop()!
    yield texts
  }
  yield [rest]
}
