// Unpacks the data directories in testdata/. releases.ts says how to pack one.
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { brotliDecompressSync } from 'node:zlib'
import { repositoryRoot } from '../../support/repository.ts'

export const SAMPLES_DIRECTORY = join(repositoryRoot, 'test/integration/upgrade/testdata')
/** An archive that is not sparse has 128 MB of preallocated log. */
const ARCHIVE_BYTES_MAX = 8 * 2 ** 20

/** Returns the data directory, if the sample has only one. */
export function unpack(file: string, directory: string): string {
  const input = brotliDecompressSync(readFileSync(join(SAMPLES_DIRECTORY, file)))
  if (input.length > ARCHIVE_BYTES_MAX) throw new Error(`${file} is not sparse; see releases.ts`)
  execFileSync('tar', ['-x', '-f', '-', '-C', directory], { input })
  return join(directory, 'data')
}
