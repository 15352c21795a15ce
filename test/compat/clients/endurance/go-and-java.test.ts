// etcd's clientv3 and jetcd keep their connection, watch and lease through the steps of scenario.ts. They need a build
// of their own and a JDK.
//
// Runs: release
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import { mustFindTool } from '../../../support/repository.ts'
import { type Library, installed, source, testLibraries } from './scenario.ts'

const clientv3 = (need: string): Library => ({
  name: need,
  need,
  command(workbench) {
    const program = join(workbench.directory(), 'client')
    execFileSync(mustFindTool('go'), ['build', '-ldflags=-w', '-o', program, source('client.go')], {
      cwd: installed(need),
    })
    return [program]
  },
  closesGracefully: false,
})

await testLibraries(t, [
  clientv3('clientv3 3.5'),
  clientv3('clientv3 3.7'),
  {
    name: 'jetcd',
    need: 'jetcd',
    command: () => [mustFindTool('java'), '-cp', join(installed('jetcd'), '*'), source('Client.java')],
    closesGracefully: true,
  },
])
