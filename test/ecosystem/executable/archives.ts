// The archives of `npm run dist`.
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { repositoryRoot } from '../../support/repository.ts'
import type { Workbench } from '../../support/workbench.ts'

export const ARCHITECTURES = ['x64', 'arm64'] as const
export type Architecture = (typeof ARCHITECTURES)[number]
export const ownArchitecture = process.arch as Architecture

export const { version } = JSON.parse(readFileSync(join(repositoryRoot, 'package.json'), 'utf8')) as { version: string }

/** Builds the archives, and returns their directory. */
export const buildArchives = (workbench: Workbench): string => {
  const directory = workbench.directory()
  execFileSync(process.execPath, [join(repositoryRoot, 'scripts/dist.mjs'), directory])
  return directory
}

/** Returns the directory of the archives under test: QUORATE_ARCHIVES, as in a release, or else new ones. */
export const archivesUnderTest = (workbench: Workbench): string => {
  const given = process.env['QUORATE_ARCHIVES']
  return given === undefined ? buildArchives(workbench) : resolve(repositoryRoot, given)
}

export const archiveName = (arch: Architecture): string => `quorate-${version}-linux-${arch}.tar.gz`

/** Extracts the files of an archive into `directory`. */
export const unpack = (archives: string, arch: Architecture, directory: string): void => {
  execFileSync('tar', ['-xzf', join(archives, archiveName(arch)), '-C', directory, '--strip-components=1'])
}
