// jetcd resumes at the header of `created`.
//
// Runs: nightly
import { join } from 'node:path'
import t from 'tap'
import { cleanEnvironment } from '../../support/child.js'
import { findTool, missing, repositoryRoot } from '../../support/repository.js'
import { type OpenWatch, testResuming } from './resuming.js'

const jars = join(repositoryRoot, '.reference/jetcd/*')
const source = join(repositoryRoot, 'test/compat/clients/Resuming.java')

const open: OpenWatch = (workbench, endpoint) => {
  const args = ['-cp', jars, source, `http://${endpoint}`]
  const child = workbench.spawn(findTool('java')!, args, { env: cleanEnvironment() })
  return () => child.stdout.split('\n').slice(0, -1)
}

testResuming(t, open, missing('jetcd'))
