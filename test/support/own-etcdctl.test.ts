// The thread that runs commands for other tests.
import t from 'tap'
import { ProgramThread } from './own-etcdctl.ts'

t.test('a thread outlasts a test process that stalls just after sending its first command', async (t) => {
  const thread = new ProgramThread('quorate')
  t.teardown(() => thread.close())
  const first = thread.run({ args: ['--help'] })
  // The command leaves in a microtask, before the tick in which Node.js would begin to read the thread's output.
  await Promise.resolve()
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3000)
  t.equal((await first).code, 0)
  t.equal((await thread.run({ args: ['--help'] })).code, 0)
})
