// Finds a member's directory that lies among the program's own files, which a deployment replaces.

import { existsSync, realpathSync, statSync } from 'node:fs'
import { dirname, isAbsolute, join, relative, sep } from 'node:path'
import { mountPoints } from '../../host/index.ts'

/** Returns undefined if the working directory was removed. */
export function workingDirectory(): string | undefined {
  try {
    return process.cwd()
  } catch {
    return undefined
  }
}

/** Returns the absolute `path` if it exists, and otherwise its closest ancestor that does. */
export const closestExisting = (path: string): string =>
  existsSync(path) || dirname(path) === path ? path : closestExisting(dirname(path))

/**
 * Returns the working directory if it has a `package.json`, and contains `path` on the same mount. Links are followed:
 * `data` may lead to a shared directory outside, and `/srv/app/current/data` inside.
 */
export function projectAround(path: string): string | undefined {
  const cwd = workingDirectory()
  if (cwd === undefined || !existsSync(join(cwd, 'package.json'))) return undefined
  const [project, real] = [realpathSync(cwd), realpathSync(closestExisting(path))]
  return pathBelow(project, real) !== undefined && !isMountBetween(project, real) ? project : undefined
}

function pathBelow(directory: string, path: string): string | undefined {
  const below = relative(directory, path)
  return below.split(sep)[0] === '..' || isAbsolute(below) ? undefined : below
}

/** The device alone would miss a volume that is bound from the same disk as the program. */
function isMountBetween(directory: string, path: string): boolean {
  const unescaped = (text: string) =>
    text.replace(/\\(\d{3})/g, (_, code: string) => String.fromCharCode(parseInt(code, 8)))
  const isBetween = (point: string): boolean => !!pathBelow(directory, point) && pathBelow(point, path) !== undefined
  return statSync(directory).dev !== statSync(path).dev || mountPoints().map(unescaped).some(isBetween)
}
