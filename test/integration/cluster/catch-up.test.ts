// Members that need a snapshot to catch up: one that was stopped, one that is new and empty, and one that was paused
// while its watchers waited.
//
//   QUORATE_SUBJECT=reference    tests the suite itself with real etcd
import t, { type Test } from 'tap'
import { seededRandom } from '#support/base.ts'
import { STEADY_LEADER, type ClusterMember } from '../../support/cluster.ts'
import type { Stream } from '../../support/grpc-client.ts'
import type { PutResponse, WatchResponse } from '../../support/messages.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

/** Flag names that both etcd 3.5 and quorate know. */
const SHORT_LOG = ['--snapshot-count=100', '--experimental-snapshot-catchup-entries=20']
const VALUE = seededRandom().bytes(2048)
/** More than the log keeps for a member. */
const WRITES_BEYOND_LOG = 250
/** The leader sends this many appends to a member that does not respond. */
const MESSAGES_IN_FLIGHT = 512
const KEYS = 500

// The cases share a cluster. The first one watches from the first write on, and the second compacts.
const cluster = await new Workbench(t).startCluster({ size: 3, flags: [...STEADY_LEADER, ...SHORT_LOG] })
const first = cluster.member('m1')
t.beforeEach(() => cluster.lead(first))

/** Writes puts and deletions; returns the last revision. */
const write = async (member: ClusterMember, count: number, lanes = 16): Promise<number> => {
  let revision = 0
  let next = 0
  const lane = async (): Promise<void> => {
    while (next < count) {
      const number = next++
      const isDeletion = number % 10 === 9
      // A deletion takes a key that was put well before, since the latest puts may still be in flight.
      const key = Buffer.from(`key/${(isDeletion ? number - 29 : number) % KEYS}`)
      const method = isDeletion ? 'KV/DeleteRange' : 'KV/Put'
      const request = isDeletion ? { key } : { key, value: VALUE }
      const { header } = await member.client.call<PutResponse>(method, request)
      revision = Math.max(revision, Number(header.revision))
    }
  }
  await Promise.all(Array.from({ length: lanes }, lane))
  return revision
}

const installed = (member: ClusterMember): boolean => member.log.includes('applied snapshot')

const sameOn = async (t: Test, revision: number, among = cluster.running): Promise<void> => {
  const hashes = await cluster.hashes(among)
  t.equal(new Set(hashes.map(({ hash }) => hash)).size, 1, 'the same store on all members')
  t.ok(hashes.every(({ header }) => Number(header.revision) >= revision))
}

/** Returns the revisions of all events up to `last`. */
const revisionsUpTo = async (stream: Stream<WatchResponse>, last: number): Promise<number[]> => {
  const revisions: number[] = []
  while ((revisions.at(-1) ?? 0) < last) {
    const message = await stream.next(HANG_MS)
    if (message === undefined || message.canceled) throw new Error(`the watch ended: ${message?.cancel_reason}`)
    for (const { kv } of message.events) revisions.push(Number(kv.mod_revision))
  }
  return revisions
}

const watchAll = async (member: ClusterMember, fromRevision: number): Promise<Stream<WatchResponse>> => {
  const stream = member.client.stream<WatchResponse>('Watch/Watch')
  stream.send({
    create_request: { key: Buffer.of(0), range_end: Buffer.of(0), start_revision: String(fromRevision) },
  })
  await stream.next()
  return stream
}

const range = (from: number, to: number): number[] => Array.from({ length: to - from + 1 }, (_, i) => from + i)

t.test('watchers of a paused member see every revision once', async (t) => {
  const still = cluster.member('m3')
  const before = await write(first, 50)
  await cluster.hashes()
  const [live, past, future] = [
    await watchAll(still, 0),
    await watchAll(still, 2),
    await watchAll(still, before + 100),
  ] as const
  t.same(await revisionsUpTo(past, before), range(2, before))
  still.pause()
  // One write at a time, so that no two share a message.
  const last = await write(first, MESSAGES_IN_FLIGHT + WRITES_BEYOND_LOG, 1)
  still.resume()
  t.same(await revisionsUpTo(live, last), range(before + 1, last), 'the live watch')
  t.same(await revisionsUpTo(past, last), range(before + 1, last), 'the one that started in the past')
  t.same(await revisionsUpTo(future, last), range(before + 100, last), 'the one that waited for a revision to come')
  t.ok(await waitFor('the snapshot', () => installed(still)), 'it was a snapshot')
  await sameOn(t, last)
  for (const stream of [live, past, future]) stream.cancel()
})

t.test('a member that was stopped gets a snapshot and then the log', async (t) => {
  const lagging = cluster.member('m3')
  const before = await write(first, 50)
  await cluster.hashes()
  await lagging.kill()
  const middle = await write(first, WRITES_BEYOND_LOG)
  await first.client.call('KV/Compact', { revision: String(before + 10), physical: true })
  await lagging.start()
  const last = await write(first, 50)
  await sameOn(t, last)
  t.ok(installed(lagging), 'it was a snapshot')
  // A client that returns to this member continues from its last revision.
  const stream = await watchAll(lagging, before + 11)
  t.same(await revisionsUpTo(stream, last), range(before + 11, last), 'a watch resumed there sees every revision once')
  stream.cancel()
  t.ok(middle < last)

  await lagging.kill()
  await lagging.start()
  await sameOn(t, last)
})

t.test('a new and empty member gets a snapshot', async (t) => {
  await write(first, WRITES_BEYOND_LOG)
  const old = [...cluster.members]
  const voter = await cluster.join(first, old)
  const learner = await cluster.join(first, [...old, voter], true)
  const last = await write(first, 50)
  await sameOn(t, last, [...old, voter])
  t.ok(installed(voter), 'the voter got a snapshot')
  t.equal((await learner.status(HANG_MS))?.isLearner, true)
  // A learner returns no hash.
  const ID = await learner.id()
  await waitFor('the promotion', async () => (await first.client.attempt('Cluster/MemberPromote', { ID })).ok)
  // The promotion is acknowledged before the new member has applied it.
  await waitFor('the new voter', async () => (await learner.status())?.isLearner === false)
  t.ok(installed(learner), 'the learner got a snapshot')
  for (const [i, member] of [voter, learner].entries()) {
    await member.client.call('KV/Put', { key: Buffer.from(`by a new one ${i}`), value: VALUE })
  }
  await sameOn(t, last + 2)
})
