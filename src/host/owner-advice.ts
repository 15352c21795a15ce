// Advises the operator when the data directory belongs to another user. That is common for a volume that etcd's
// container image has used, because that image runs as root.

import { stat } from 'node:fs/promises'
import { dirname, join, resolve, sep } from 'node:path'

/** Returns the remedies if `error` is a lack of permission in, or on the way to, one of `directories`. */
export async function ownerAdvice(error: unknown, directories: readonly string[]): Promise<string | undefined> {
  const [denied, uid, gid] = [deniedPathOf(error), process.geteuid?.(), process.getegid?.()]
  if (denied === undefined || uid === undefined) return undefined
  const directory = directories.map((path) => resolve(path)).find((path) => isIn(denied, path) || isIn(path, denied))
  if (directory === undefined) return undefined
  const { path, owner, isClosed } = await nearestVisible(denied)
  if (owner === uid) return undefined
  // Never advise `chown` on a parent of the data directory, which other programs may share.
  const before = isIn(path, directory) ? '' : `${isClosed ? `run chmod o+x on ${path}, ` : ''}create ${directory}, and `
  return (
    `this process runs as user ${uid}, but ${path} belongs to user ${owner}; as root, ${before}` +
    `run chown -R ${uid}:${gid} on ${directory}; or run as the owner, in Compose with user: ${owner === 0 ? 'root' : `'${owner}'`}`
  )
}

const isIn = (path: string, directory: string): boolean => join(path, sep).startsWith(join(directory, sep))

function deniedPathOf(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined
  const { code, path } = error as NodeJS.ErrnoException
  return code === 'EACCES' && path !== undefined ? resolve(path) : deniedPathOf(error.cause)
}

/**
 * Finds `path`, or its nearest ancestor that this user can see, and the owner. `isClosed` is true if this user may not
 * enter that ancestor.
 */
async function nearestVisible(
  path: string,
  isClosed = false,
): Promise<{ path: string; owner: number; isClosed: boolean }> {
  try {
    return { path, owner: (await stat(path)).uid, isClosed }
  } catch (error) {
    if (dirname(path) === path) throw error
    return nearestVisible(dirname(path), deniedPathOf(error) !== undefined)
  }
}
