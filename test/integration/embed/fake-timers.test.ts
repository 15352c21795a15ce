// Servers and clients continue while a test has replaced the timers and clocks of its process.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { repositoryRoot } from '../../support/repository.ts'
import { HANG_MS, within } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const LIBRARY = pathToFileURL(join(repositoryRoot, 'bundle/index.js')).href

/** All that Vitest and Jest replace. Nothing of it ever runs. */
const PROGRAM = `
import { connect, startEtcd } from '${LIBRARY}'
const etcd = await startEtcd()
const never = () => ({ unref() { return this }, ref() { return this } })
for (const name of ['setTimeout', 'setInterval', 'setImmediate', 'queueMicrotask']) globalThis[name] = never
globalThis.Date = class extends Date { constructor() { super(0) } static now() { return 0 } }
globalThis.performance = { now: () => 0 }
const client = await connect({ endpoints: etcd.endpoint })
await client.put('a', '1')
const lock = await client.lock('job')
const waiting = client.lock('job', { timeoutMs: 300 }).catch(({ code }) => code)
console.log(await waiting)
await lock.release()
const own = await etcd.client.lock('job')
await own.release()
const other = await startEtcd()
await other.client.put('a', '1')
await other.close()
await client.close()
await etcd.close()
console.log('done')
`

t.test('fake timers', async (t) => {
  const workbench = new Workbench(t)
  const file = join(workbench.directory(), 'program.mjs')
  writeFileSync(file, PROGRAM)
  const child = workbench.spawn(process.execPath, [file])
  const { code } = await within('the end of the program', HANG_MS, child.exited)
  t.same([code, child.stdout, child.stderr], [0, 'DEADLINE_EXCEEDED\ndone\n', ''])
})
