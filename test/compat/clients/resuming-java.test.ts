// jetcd resumes at the header of `created`.
//
// Runs: release
import { join } from 'node:path'
import t from 'tap'
import { cleanEnvironment } from '../../support/child.ts'
import { findTool, missing, repositoryRoot } from '../../support/repository.ts'
import { type OpenWatch, testResuming } from './resuming.ts'

const jars = join(repositoryRoot, '.reference/jetcd/*')
const source = join(repositoryRoot, 'test/compat/clients/Resuming.java')

const open: OpenWatch = (workbench, endpoint) => {
  const args = ['-cp', jars, source, `http://${endpoint}`]
  const child = workbench.spawn(findTool('java')!, args, { env: cleanEnvironment() })
  return () => child.stdout.split('\n').slice(0, -1)
}

testResuming(t, open, missing('jetcd'))
