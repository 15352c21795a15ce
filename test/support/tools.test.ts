// Finds the programs that tests need, on a machine without .reference/.
//
// Runs: quick
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { repositoryRoot } from './repository.ts'
import { Workbench } from './workbench.ts'
import { lacks } from '#support/host/platform.ts'

const directory = new Workbench(t).directory()
mkdirSync(join(directory, 'scripts'))
copyFileSync(join(repositoryRoot, 'scripts/tools.mjs'), join(directory, 'scripts/tools.mjs'))
const { findTool, missingTool } = (await import(
  pathToFileURL(join(directory, 'scripts/tools.mjs')).href
)) as typeof import('./repository.ts')

const fakeEtcdctl = join(directory, 'etcdctl')
writeFileSync(fakeEtcdctl, '#!/bin/sh\necho "etcdctl version: 3.4.23"\n', { mode: 0o755 })
process.env['PATH'] = `${directory}:${process.env['PATH']}`

t.test('etcdctl on PATH is used only for its own version, which is 3.4 in Debian', { skip: lacks.shell }, async (t) => {
  t.equal(findTool('etcdctl', '3.4'), fakeEtcdctl)
  t.equal(findTool('etcdctl', '3.5'), undefined)
  t.equal(findTool('etcdctl', '3.4.23'), fakeEtcdctl)
  t.equal(findTool('etcdctl', '3.4.2'), undefined)
  t.equal(missingTool('etcdctl 3.4'), undefined)
  t.equal(missingTool('etcdctl'), 'etcdctl 3.7 is missing (scripts/install/reference-etcd.sh gets it)')
})

t.test('says how to install a missing program', async (t) => {
  process.env['PATH'] = directory
  t.equal(missingTool('nghttp'), 'nghttp is missing (apt-get install nghttp2-client)')
  t.equal(missingTool('h2spec'), 'h2spec is missing (scripts/install/h2spec.sh gets it)')
})
