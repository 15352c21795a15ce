// Tells which release the members run, before and after an upgrade.
import { execFileSync } from 'node:child_process'
import { repositoryRoot } from '../../support/repository.ts'

export const versionAt = (commit: string): string => {
  const text = execFileSync('git', ['show', `${commit}:package.json`], { cwd: repositoryRoot, encoding: 'utf8' })
  return (JSON.parse(text) as { version: string }).version
}

/** Returns the version of each healthy member in the output of `quorate status`. */
export const versionsIn = (status: string): string[] => status.match(/(?<= ok +quorate )\S+/g) ?? []
