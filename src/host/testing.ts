// Test support: temporary folders.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Creates an empty folder, which is removed with its contents when the test ends. */
export const temporaryFolder = (t: { teardown(end: () => void): void }, parent = tmpdir()): string => {
  const folder = mkdtempSync(join(parent, 'quorate-test-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}
