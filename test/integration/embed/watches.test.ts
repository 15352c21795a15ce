// A watch behaves as if it had the stream to itself, against real servers and proxies. The clients' clocks stand still
// unless a test says otherwise, so that no wait ends by a timeout.
import t, { type Test } from 'tap'
import { HandClock } from '#support/env.ts'
import type { ClientWatch } from '#src/client/operations/watch.ts'
import { type EtcdClient, type Watch, connect } from '#src/index.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { HANG_MS, delay, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { startProxy } from '../proxy/support.ts'
import { connectOn } from './hand-client.ts'
import { eventsOf } from './subjects.ts'

const MEGABYTE = 'x'.repeat(1_000_000)

/** Opens watches without awaiting them. `ready` names the first revision that each will report. */
const reportNextWrite = async (t: Test, client: EtcdClient, count: number): Promise<void> => {
  const watches = Array.from({ length: count }, (_, i) => client.watch(i % 2 === 0 ? 'even' : 'odd'))
  const { revision } = await client.txn({ then: ['even', 'odd'].map((put) => ({ put, value: '' })) })
  const starts = await Promise.all(watches.map(({ ready }) => ready))
  if (!t.equal(starts.filter((start) => start > revision).length, 0, 'no watch starts after the write')) return
  const keys = await Promise.all(watches.map(async (watch) => (await eventsOf(watch, 1))[0]!.key))
  t.equal(keys.join(''), 'evenodd'.repeat(count / 2))
}

/** Moves the clock for the pauses between attempts: ever more slowly, and by less than any timeout. */
const whileTicking = async (clock: HandClock, work: Promise<unknown>): Promise<void> => {
  const done = work.then(() => true)
  for (let ms = 0; ms < 900 && !(await Promise.race([done, delay(2 * ms, false)])); ms += 10) clock.tick(10)
  await done
}

for (const kind of ['quorate', 'reference'] as const) {
  t.test(kind, { skip: kind === 'reference' && missingReference('3.7') }, async (t) => {
    const workbench = new Workbench(t)
    const flags = ['--unsafe-no-fsync', '--bcrypt-cost=4', '--max-concurrent-streams=12']
    const { endpoint } = await workbench.start(kind, { flags })
    const root = { name: 'root', password: 'root' }
    const other = workbench.own(await connect({ endpoints: endpoint, user: root, timeoutMs: HANG_MS }))
    const open = async (t: Test, endpoints = endpoint) => {
      const clock = new HandClock()
      return { clock, client: new Workbench(t).own(await connectOn(clock, { endpoints, user: root })) }
    }

    t.test('2,000 new watches report the next write of their client', async (t) => {
      await reportNextWrite(t, (await open(t)).client, 2000)
    })

    t.test("new watches through the server's gRPC proxy report their client's next write", async (t) => {
      const proxy = await startProxy(new Workbench(t), endpoint, [], kind)
      const { client, clock } = await open(t, proxy.endpoint)
      await whileTicking(clock, reportNextWrite(t, client, 2))
    })

    t.test('a lock and a watch in the future keep no other watch from its progress', async (t) => {
      const { client } = await open(t)
      const quiet = client.watch('quiet')
      await quiet.ready
      const { revision } = await client.lock('lock', { ttl: 600 })
      const future = client.watch('quiet', { from: revision + 2 })
      await future.ready
      await client.compact(revision)
      t.equal(quiet.revision, revision)
      for (const value of ['early', 'due']) await other.put('quiet', value)
      t.equal((await future.next()).value?.value, 'due')
    })

    t.test('slow readers take bounded memory and few streams, and delay nobody', async (t) => {
      const { client } = await open(t)
      const slow = Array.from({ length: 12 }, () => client.watch('large'))
      const prompt = client.watch('small')
      await Promise.all([...slow, prompt].map(({ ready }) => ready))
      const revisions: number[] = []
      const positionOf = (watch: Watch): number => (watch as ClientWatch).from
      for (let i = 0; i < 8; i++) revisions.push((await client.put('large', MEGABYTE)).revision)
      await client.put('small', '')
      t.equal((await prompt.next()).value?.key, 'small')
      await waitFor('the unread events', () => slow.every((watch) => positionOf(watch) > revisions[4]!))
      const paused = slow.filter((watch) => positionOf(watch) <= revisions.at(-1)!)
      t.ok(paused.length >= 9, 'those without a stream of their own take no more')
      for (const watch of [slow[0]!, slow[11]!])
        t.same(
          (await eventsOf(watch, 8)).map(({ modRevision }) => modRevision),
          revisions,
        )
    })

    t.test('a key that is too large for a request ends no stream of others', async (t) => {
      const { client } = await open(t)
      const watch = client.watch('a')
      await watch.ready
      client.watch(MEGABYTE.repeat(3), { from: 1 })
      await client.watch('b').ready
      await other.put('a', '')
      t.equal((await watch.next()).value?.key, 'a')
    })

    t.test('a token that the stream has outlived costs no watch an event', async (t) => {
      await other.auth.addUser(root.name, root.password)
      await other.auth.addRole('root')
      await other.auth.grantRole('root', 'root')
      await other.auth.enable()
      const { client, clock } = await open(t)
      const quiet = client.watch('quiet')
      await quiet.ready
      await other.put('elsewhere', '')
      await other.compact((await other.put('elsewhere', '')).revision)
      await other.auth.setPassword(root.name, root.password)
      await whileTicking(clock, reportNextWrite(t, client, 2))
      await other.put('quiet', '')
      t.equal((await quiet.next()).value?.key, 'quiet')
    })
  })
}
