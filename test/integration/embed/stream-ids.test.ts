// A client whose connections run out of stream IDs, as they do after 2^30 calls.
import http2 from 'node:http2'
import t from 'tap'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Operator } from '../inspect/support.ts'

const workbench = new Workbench(t)
const server = await workbench.start('quorate')
/** The method is missing in the type declarations. */
type Session = http2.ClientHttp2Session & { setNextStreamID(id: number): void }
const sessions: Session[] = []
const dial = http2.connect
t.capture(http2, 'connect', (...args: Parameters<typeof dial>) => {
  const session = dial(...args)
  sessions.push(session as Session)
  return session
})
const leaveIds = (count: number): void => sessions.at(-1)!.setNextStreamID(2 ** 31 + 1 - 2 * count)

t.test('each write happens once, watches miss nothing, and the spent connections close', async (t) => {
  const client = await new Operator(workbench, server.endpoint).connect()
  const watch = client.watch('k')
  const first = await watch.ready
  const lock = await client.lock('job')
  for (const left of [1, 5, 9]) {
    leaveIds(left)
    await Promise.all(Array.from({ length: 10 }, () => client.put('k', 'v')))
  }
  t.equal((await client.get('k'))?.version, 30)
  // The lock has taken the first revision.
  for (let i = 1; i <= 30; i++) t.equal((await watch.next()).value?.modRevision, first + i)
  t.equal(lock.signal.aborted, false)
  watch.close()
  await waitFor('one connection', () => sessions.filter(({ destroyed }) => !destroyed).length === 1)
  await client.close()
})

t.test('a stream that gets no ID opens on a new connection', async (t) => {
  const client = await new Operator(workbench, server.endpoint).connect()
  await client.get('k')
  leaveIds(1)
  const { revision } = await client.put('k', 'v')
  t.equal(await client.watch('k').ready, revision + 1)
})
