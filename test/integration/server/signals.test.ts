// Signals that etcd ignores neither end a running server nor open a debugger; all others end it like etcd.
import t from 'tap'
import { matches } from '#support/match.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const IGNORED = [
  ...(['SIGUSR1', 'SIGUSR2', 'SIGALRM', 'SIGVTALRM', 'SIGPROF', 'SIGIO', 'SIGPWR', 'SIGXCPU', 'SIGXFSZ'] as const),
  ...(['SIGPIPE', 'SIGCHLD', 'SIGURG', 'SIGWINCH'] as const),
]

t.test('a server continues after every signal that etcd ignores', async (t) => {
  const workbench = new Workbench(t)
  const server = await workbench.start('quorate')
  const client = new GrpcClient(server.endpoint)
  t.teardown(() => client.close())
  for (const signal of IGNORED) {
    process.kill(server.pid, signal)
    // The response comes from a later turn than the signal.
    t.ok((await client.attempt('KV/Range', { key: Buffer.from('k') })).ok, signal)
  }
  t.ok(server.running)
  t.notMatch(server.log, /Debugger listening/)
  process.kill(server.pid, 'SIGHUP')
  await waitFor('the end', () => !server.running)
  matches(t, await server.exited, { signal: 'SIGHUP' }, 'without any shutdown')
  t.notMatch(server.log, /shutting down/)
})
