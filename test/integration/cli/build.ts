import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Build } from '#src/base/index.ts'
import { repositoryRoot } from '../../support/repository.ts'

/** Returns the version and the commit that the build recorded for the bundle under test. */
export const bundledBuild = (): Build =>
  JSON.parse(readFileSync(join(repositoryRoot, 'bundle/build.json'), 'utf8')) as Build
