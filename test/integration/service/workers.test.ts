// Workers that share the member of one directory.
import { once } from 'node:events'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { nodeFileSystem } from '#src/host/index.ts'
import { matches } from '#support/match.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { Fleet, Instance, thisNode } from './fleet.ts'
import { NOT_LINUX, children, scene, secret } from './scene.ts'

const skip = NOT_LINUX
const SINGLE = { peers: undefined, secret: undefined }
/** Calls that differ in an option have separate child processes, as those of separate programs do. */
const apart = (n: number) => ({ maxTxnOps: 100 + n })

const holderOf = (dataDir: string): number => Number(readFileSync(join(dataDir, 'quorate/pid'), 'utf8'))

t.test('data and a leadership outlast each end of the worker that runs the member', { skip }, async (t) => {
  const { workbench, peers, dataDirs, start, warnings } = await scene(t)
  const [address, dataDir] = [peers[0], dataDirs[0]!]
  const cwd = workbench.directory()
  mkdirSync(join(cwd, 'node_modules'))
  symlinkSync(repositoryRoot, join(cwd, 'node_modules/quorate'))
  const platform = thisNode(workbench, cwd)
  const { runs } = new Fleet(workbench, platform, {})
  // They start at once, and each draws a secret of its own.
  for (const id of 'abcd') runs.push(new Instance(platform, id, 0, { address, dataDir, isIdle: true }))
  await Promise.all(runs.map((worker) => worker.ready()))
  const { client, signal } = await start(SINGLE)
  const leadership = await client.elect('writer', 'test', { ttl: 300 })
  const map = await client.follow('ends/')
  // This process must not get the member before the others have had it.
  const [own] = children().filter((pid) => runs.every(({ child }) => child.pid !== pid))
  process.kill(own!, 'SIGSTOP')
  workbench.own({ close: () => void process.kill(own!, 'SIGCONT') })

  const ends: Record<string, (owner: Instance) => Promise<unknown>> = {
    'a clean stop': (owner) => owner.stop(),
    'a kill, which its member survives': (owner) => owner.child.kill(),
    'a kill of its member while it is blocked': async (owner) => {
      await owner.ask('block', { path: 'unblock' })
      await waitFor('blocked loop', () => owner.events('blocked').length > 0)
      owner.signalMembers('SIGKILL')
    },
    'a kill with its member': async (owner) => {
      await owner.crash()
      process.kill(own!, 'SIGCONT')
    },
  }
  for (const [name, end] of Object.entries(ends)) {
    const holder = holderOf(dataDir)
    await end(runs.find((worker) => worker.memberPids().includes(holder))!)
    await waitFor('next member', () => holderOf(dataDir) !== holder)
    await waitFor(name, () => client.put(`ends/${name}`, '', { if: leadership }).catch(() => false))
  }
  await waitFor('live map', () => map.size === 4)
  t.equal(holderOf(dataDir), own)
  t.same([signal.reason, leadership.signal.reason], [undefined, undefined])
  t.notMatch(warnings().join(), /the member|other options/)

  const blocked = runs.find(({ child }) => child.running)!
  writeFileSync(join(cwd, 'unblock'), '')
  await waitFor('its new waiting process', () => blocked.memberPids().length === 1)
  t.equal(await blocked.ask('leader'), 'test', 'the worker that has lost the member goes on as a client')
  matches(t, await blocked.stop(), { code: 0 })
})

t.test('equal calls in one process use one child, until the last one closes', { skip }, async (t) => {
  const { start } = await scene(t)
  const [last, ...others] = await Promise.all(Array.from({ length: 12 }, () => start(SINGLE)))
  const before = children()
  t.equal(before.length, 1)
  await Promise.all(others.map((member) => member.close()))
  await last!.client.put('a', '1')
  t.same(children(), before)
  const messages: string[] = []
  const newest = await start({ ...SINGLE, logger: ({ message }) => void messages.push(message) })
  process.kill(before[0]!, 'SIGKILL')
  await waitFor('the log in the newest call', () => messages.some((text) => text.startsWith('the member has exited')))
  await Promise.all([last!.close(), newest.close()])
  t.same(children(), [])
})

t.test('a call with other options shares the member with a warning, and applies them in its turn', async (t) => {
  const { start, warnings } = await scene(t)
  const first = await start()
  await first.client.put('a', '1')
  // The member does not accept the first of these secrets.
  const { client } = await start({ secret: ['n'.repeat(32), secret], maxTxnOps: 1 })
  t.ok(warnings().some((text) => /has other options until that one stops: maxTxnOps, secret /.test(text)))
  const twoReads = () => client.txn({ if: [], then: [{ get: 'a' }, { get: 'b' }] })
  await twoReads()
  await first.close()
  await waitFor('its limit', () =>
    twoReads().then(
      () => false,
      (error: Error) => /too many/.test(error.message),
    ),
  )
  t.equal((await client.get('a'))?.value, '1')
})

t.test('a worker that cannot reach the holder of the directory says so, and starts in its turn', async (t) => {
  const { workbench, start, dataDirs, lines } = await scene(t)
  await (await start(SINGLE)).close()
  // A member in another container holds the lock like this, and listens on a loopback of its own.
  const lock = await nodeFileSystem().lock(join(dataDirs[0]!, 'quorate/lock'))
  workbench.own({ close: () => lock.release() })
  const started = start(SINGLE)
  const reasons = () => JSON.stringify(lines.filter(({ message }) => message === 'waiting for the cluster'))
  await waitFor('the true reason', () => /dataDir is not reachable .* another container/.test(reasons()), {
    detail: reasons,
  })
  await lock.release()
  t.equal(await (await started).client.get('a'), undefined)
})

t.test('with peers, another worker continues as the same member, and none rejoins a removed one', async (t) => {
  const { start, lines, idOf } = await scene(t, 2)
  const flags = { strictReconfigCheck: false }
  const [staying, first] = await Promise.all([start(flags, 0), start(flags, 1)])
  const workers = await Promise.all([1, 2].map((n) => start({ ...flags, ...apart(n) }, 1)))
  const before = await staying.client.cluster.members()
  const id = await idOf(first, 1)
  await first.close()
  // One of two members has no quorum, so this write needs the successor.
  await waitFor('a write', () => workers[0]!.client.put('a', '1').catch(() => false))
  t.same(await staying.client.cluster.members(), before)

  // The successor votes before it serves, and a member that is removed during its start joins again.
  const starts = () => lines.filter(({ message }) => message === 'ready to serve client requests').length
  await waitFor('the successor to serve', () => starts() === 3)
  await staying.client.cluster.removeMember(id)
  await waitFor('the end of both workers', () => workers.every(({ signal }) => signal.aborted))
  for (const { signal } of workers) matches(t, signal.reason, { message: 'the member was removed from its cluster' })
  await waitFor('the list', async () => (await staying.client.cluster.members().catch(() => [])).length === 1)
})

for (const verb of ['takes', 'has had'])
  t.test(`a worker without peers ends if a member with peers ${verb} its directory`, { skip }, async (t) => {
    const { workbench, start } = await scene(t)
    const first = await start({ peers: undefined })
    const [owner] = children()
    const left = await start({ peers: undefined, ...apart(1) })
    const waiting = children().find((pid) => pid !== owner)!
    process.kill(waiting, 'SIGSTOP')
    workbench.own({ close: () => void (children().includes(waiting) && process.kill(waiting, 'SIGCONT')) })
    await first.close()
    const member = await start()
    if (verb === 'has had') await member.close()
    process.kill(waiting, 'SIGCONT')
    await once(left.signal, 'abort')
    matches(t, left.signal.reason, { message: /^another worker has changed whether .* has peers/ })
    matches(t, await left.client.get('a').catch((error: unknown) => error), { code: 'CANCELLED' })
  })

t.test('so does one that has lost the directory through a crash of its own member', { skip }, async (t) => {
  const { start, dataDirs } = await scene(t)
  const never = new Int32Array(new SharedArrayBuffer(4))
  const left = await start({
    peers: undefined,
    // Hold back the restart until the other member has the lock.
    logger: ({ message }) => {
      if (!message.startsWith('the member has exited')) return
      for (let ms = 0; ms < HANG_MS && [0, owner].includes(holderOf(dataDirs[0]!)); ms += 50)
        Atomics.wait(never, 0, 0, 50)
    },
  })
  const [owner] = children()
  const started = start()
  await waitFor('the waiting process', () => children().length === 2)
  process.kill(owner!, 'SIGKILL')
  await Promise.all([started, once(left.signal, 'abort')])
  matches(t, left.signal.reason, { message: /^another worker has changed whether .* has peers/ })
})
