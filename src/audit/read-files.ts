// Reads audit logs with their rotated files, in constant memory, also while their members write.

import { type FileHandle, open, readdir } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { type Readable, pipeline } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { backupsOf } from '../host/index.js'
import { type AuditLine, GAP, asciiJson, parseLine } from './line.js'

export interface ReadOptions {
  readonly isWanted: (line: AuditLine) => boolean
  /** Called for each place where lines are missing or damaged. */
  readonly onLoss: (text: string) => void
}

type Lines = AsyncGenerator<AuditLine, undefined>

/** A longer line counts as damaged. */
const LINE_MAX = 128 * 1024 * 1024

/** Yields the wanted lines of all logs, merged by time. @throws if a log is missing or cannot be read */
export async function* readLogs(paths: readonly string[], options: ReadOptions): Lines {
  const all = [...new Set(paths.map((path) => resolve(path)))]
  // A pattern of the shell names the rotated files too.
  const isRotated = (path: string): boolean =>
    all.some((log) => dirname(log) === dirname(path) && backupsOf(log, [basename(path)]).length > 0)
  const logs = all.filter((path) => !isRotated(path)).map((path) => readLog(path, options))
  try {
    const heads: { line: AuditLine; readonly log: Lines }[] = []
    for (const log of logs) {
      const { value } = await log.next()
      if (value !== undefined) heads.push({ line: value, log })
    }
    while (heads.length > 0) {
      const oldest = heads.reduce((a, b) => (b.line.time < a.line.time ? b : a))
      yield oldest.line
      const { value } = await oldest.log.next()
      if (value === undefined) heads.splice(heads.indexOf(oldest), 1)
      else oldest.line = value
    }
  } finally {
    for (const log of logs) await log.return(undefined)
  }
}

async function* readLog(path: string, options: ReadOptions): Lines {
  // Opened before the listing, so that a rotation in between hides nothing.
  const current = await openIfThere(path)
  try {
    const stats = await current?.stat()
    if (stats?.isDirectory() === true) throw new Error(`${path}: is a directory; name the audit file in it`)
    const backups = backupsOf(path, await readdir(dirname(path))).reverse()
    if (current === undefined && backups.length === 0) throw new Error(`${path}: no such file or directory`)
    // A file has both names while it is compressed.
    for (const plain of new Set(backups.map(({ name }) => join(dirname(path), name.replace(/\.gz$/, ''))))) {
      let name = plain
      const file = (await openIfThere(name)) ?? (await openIfThere((name += '.gz')))
      try {
        if (file === undefined) options.onLoss(`${plain}: deleted during the search`)
        else if ((await file.stat()).ino !== stats?.ino) yield* readFile(file, name, options)
      } finally {
        await file?.close()
      }
    }
    if (current !== undefined) yield* readFile(current, path, options)
  } finally {
    await current?.close()
  }
}

const openIfThere = (path: string): Promise<FileHandle | undefined> =>
  open(path).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  })

async function* readFile(file: FileHandle, path: string, { isWanted, onLoss }: ReadOptions): Lines {
  const raw = file.createReadStream()
  // Errors of a pipeline reach the reader of its last stream.
  const bytes = path.endsWith('.gz') ? pipeline(raw, createGunzip(), () => undefined) : raw
  let [number, damaged, firstDamaged] = [0, 0, 0]
  try {
    for await (const texts of splitLines(bytes)) {
      for (const text of texts) {
        number++
        const line = parseLine(text)
        if (line === undefined) {
          if (text.trim() !== '' && damaged++ === 0) firstDamaged = number
        } else if (line.call === GAP) {
          const { dropped = '?', since = '?', time } = line
          onLoss(
            `${path}:${number}: ${asciiJson(dropped)} lines were dropped from ${asciiJson(since)} to ${asciiJson(time)}`,
          )
        } else if (isWanted(line)) yield line
      }
    }
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code?.startsWith('Z_') !== true) throw error
    onLoss(`${path}: damaged after line ${number}: ${message}`)
  }
  if (damaged > 0)
    onLoss(`${path}:${firstDamaged}: skipped a damaged line${damaged > 1 ? ` and ${damaged - 1} more` : ''}`)
}

/** Yields the lines of each chunk. A byte order mark chooses the encoding. */
async function* splitLines(bytes: Readable): AsyncGenerator<string[]> {
  let decoder: InstanceType<typeof TextDecoder> | undefined
  let rest = ''
  for await (const chunk of bytes as AsyncIterable<Buffer>) {
    decoder ??= new TextDecoder({ fffe: 'utf-16le', feff: 'utf-16be' }[chunk.toString('hex', 0, 2)] ?? 'utf-8')
    const texts = decoder.decode(chunk, { stream: true }).split('\n')
    texts[0] = rest.length > LINE_MAX ? rest : rest + texts[0]!
    rest = texts.pop()!
    yield texts
  }
  yield [rest]
}
