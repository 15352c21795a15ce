// The npm package as a process on a host, with and without its optional packages.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { missing, mustFindTool, repositoryRoot } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { launch, put, start, testOnAHost } from './on-a-host.ts'

const MAIN = join(repositoryRoot, 'bin/quorate.js')
const skip = process.platform !== 'linux' && 'it needs Linux'

testOnAHost(t, [process.execPath, MAIN])

t.test('without the binding it serves, keeps its name, and notifies through a child', { skip }, async (t) => {
  const directory = new Workbench(t).directory()
  mkdirSync(join(directory, 'bin'))
  writeFileSync(join(directory, 'bin/systemd-notify'), `#!/bin/sh\necho "$@" >${directory}/sent`, { mode: 0o755 })
  const preload = join(directory, 'no-binding.cjs')
  writeFileSync(
    preload,
    `const { dlopen } = process
    process.dlopen = (module, path) => { if (path.includes('koffi')) throw new Error('missing'); dlopen(module, path) }`,
  )
  const variables = ['env', 'NOTIFY_SOCKET=/run/notify', `PATH=${directory}/bin`] as const
  const member = await start(t, [...variables, process.execPath, '--require', preload, MAIN])
  await waitFor('the notification', () => member.log.includes('successfully notified'))
  t.equal(readFileSync(join(directory, 'sent'), 'utf8'), '--ready\n')
  t.match(member.log, /NotifyAccess=all/)
  t.equal(readFileSync(`/proc/${member.pid}/comm`, 'utf8'), 'etcd\n')
  t.equal(await put(member), 200)
})

t.test(
  'an etcd that starts later leaves the log of a running member alone',
  { skip: skip || missing('etcd 3.7') },
  async (t) => {
    const etcd = mustFindTool('etcd', '3.7')
    const member = await start(t, [etcd])
    await member.terminate()
    await member.start({ command: [process.execPath, MAIN] })
    const intruder = await launch(t, [etcd], [`--data-dir=${member.dataDir}`])
    await waitFor('the end of etcd', () => !intruder.running)
    t.match(intruder.log, /file already locked/)
    t.equal(await put(member), 200)
  },
)
