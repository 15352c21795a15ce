// Test support: temporary directories.

import { mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import './poison.ts'

/** Creates an empty directory, which is removed with its contents when the test ends. */
export const temporaryDirectory = (t: { teardown(end: () => void): void }, parent = tmpdir()): string => {
  // The system's is behind a link on macOS, and may have a short name on Windows.
  const directory = realpathSync.native(mkdtempSync(join(parent, 'quorate-test-')))
  t.teardown(() => rmSync(directory, { recursive: true, force: true }))
  return directory
}
