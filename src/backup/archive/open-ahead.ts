// Prefetches the files of an archive, for stores such as S3 where downloading a file takes longer than processing it.

import type { ArchiveFile, ArchiveReader, ArchiveSource } from './store.ts'

const AHEAD_MAX = 8

/**
 * Opens the files in order. A store that fetches whole files fetches the next ones during the reading: up to
 * `aheadBytesMax` of the store in total, or one larger file. Each reader is closed when the next one is requested.
 * @throws the error of opening a file when that file is next
 */
export async function* openAhead<T extends ArchiveFile>(
  store: ArchiveSource,
  files: readonly T[],
): AsyncGenerator<{ readonly file: T; readonly reader: ArchiveReader }, void, undefined> {
  const opening: { readonly file: T; readonly reader: Promise<ArchiveReader> }[] = []
  let next = 0
  let aheadBytes = 0
  const openMore = (): void => {
    for (let file = files[next]; file !== undefined && opening.length < AHEAD_MAX; file = files[++next]) {
      if (aheadBytes > 0 && aheadBytes + file.sizeBytes > store.aheadBytesMax) return
      const reader = store.open(file.name)
      // The rejection is reported when the file's turn comes; it must not count as unhandled before.
      reader.catch(() => undefined)
      opening.push({ file, reader })
      aheadBytes += file.sizeBytes
    }
  }
  try {
    for (;;) {
      openMore()
      const first = opening[0]
      if (first === undefined) return
      const reader = await first.reader
      opening.shift()
      try {
        openMore()
        yield { file: first.file, reader }
      } finally {
        await reader.close()
        aheadBytes -= first.file.sizeBytes
      }
    }
  } finally {
    for (const { reader } of opening) void reader.then((opened) => opened.close()).catch(() => undefined)
  }
}
