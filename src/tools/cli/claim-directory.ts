// Prepares the directory of a member that `startMember` runs.

import { appendFile, mkdir, rename, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { FileLocked, retry } from '../../env/index.js'
import { nodeFileSystem, systemClock } from '../../host/index.js'
import type { MemberSetup } from '../../server/supervisor/messages.js'

const RETRY_MS = 50

/**
 * Locks the directory until the process ends, and then writes the files. Without the lock, a second instance that was
 * given this directory by mistake would replace the certificates of a running member.
 *
 * After a quick restart of the program, its previous member is still stopping, and holds the directory and the ports.
 * So this waits up to `timeoutMs` for the lock.
 */
export async function claimDirectory({ lockPath, files }: MemberSetup, timeoutMs: number): Promise<void> {
  const directory = dirname(lockPath)
  await mkdir(directory, { recursive: true, mode: 0o700 })
  await appendFile(lockPath, '', { mode: 0o600 })
  const policy = { pauseMs: RETRY_MS, timeoutMs, shouldRetry: (error: unknown) => error instanceof FileLocked }
  await retry(systemClock, policy, () => nodeFileSystem().lock(lockPath)).catch((error: unknown) => {
    if (!(error instanceof FileLocked)) throw error
    throw new Error(`${directory} is in use by another member; give each instance a dataDir of its own`)
  })
  for (const [path, text] of Object.entries(files)) {
    await mkdir(dirname(path), { recursive: true, mode: 0o700 })
    // Replace the file atomically, since an archiver may be reading it.
    await writeFile(`${path}.new`, text, { mode: 0o600 })
    await rename(`${path}.new`, path)
  }
}
