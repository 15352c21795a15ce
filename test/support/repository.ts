// Paths of the repository's root and of the reference tools.
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

export const repositoryRoot = join(import.meta.dirname, '../..')

interface Tools {
  findTool(name: string, version?: string): string | undefined
  findCompose(): readonly string[] | undefined
  missingTool(need: string): string | undefined
}

/**
 * `findTool` returns the path of a program, undefined when this machine has none; etcd's tools are selected by version,
 * by default 3.7.
 * @public
 */
export const { findTool, findCompose, missingTool } = (await import(
  pathToFileURL(join(repositoryRoot, 'scripts/tools.mjs')).href
)) as unknown as Tools

/**
 * Returns a reason for `skip` when one of these programs is missing, otherwise false. etcd's may have a version:
 * `etcdctl 3.4`.
 */
export const missing = (...needs: readonly string[]): string | false => {
  for (const need of needs) {
    const reason = missingTool(need)
    if (reason !== undefined) return reason
  }
  return false
}

/** @throws when the tool is missing: for tests that have already declared that they need it. */
export const mustFindTool = (name: string, version?: string): string => {
  const path = findTool(name, version)
  if (path === undefined) throw new Error(missingTool(version === undefined ? name : `${name} ${version}`))
  return path
}
