// A whole member with log and backend in memory: errors for clients, start and shutdown.
// It tests src/member/member.ts, src/member/member-loop.ts, src/member/loop-groups.ts and src/member/lifecycle.ts.
//
// Runs: quick, computing
import t from 'tap'
import { addUser, enableAuth, grantRole } from '#src/core/auth/index.ts'
import { EMPTY_BYTES as NOTHING, type MemberId } from '#src/base/index.ts'
import { MEMBER } from '#src/env/index.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { matches, rejects } from '#support/match.ts'
import { errors, etcdserverpb } from '#src/proto/index.ts'
import { clusterVersionRequest, compactionRequest, noSpaceAlarmRequest, publishRequest } from '#src/member/requests.ts'
import { MemoryDirectories } from '#support/member/snapshot.ts'
import { MemoryLog, MemoryLogProvider, Told, proposeAsMember } from '#support/member.ts'
import { SimCluster } from './cluster.ts'
import { type ServerSettings, bootstrapFlags } from './server.ts'

/** Holds appends from the first request on; the vote and the empty entry before it are durable. */
const holdRequests = (log: MemoryLog): void => {
  const append = log.append.bind(log)
  log.append = (hardState, entries) => {
    if (entries.some(({ data }) => data.length > 0)) log.isHeld = true
    return append(hardState, entries)
  }
}

const putOf = (valueBytes: number): etcdserverpb.InternalRaftRequest => {
  const request = new etcdserverpb.InternalRaftRequest()
  request.put = new etcdserverpb.PutRequest()
  request.put.key = Buffer.from('k')
  request.put.value = new Uint8Array(valueBytes)
  return request
}

const newDisk = () => ({ log: new MemoryLogProvider(), stores: new MemoryDirectories(() => new MemoryBackend()) })

const setup = async (settings: ServerSettings = {}, disk = newDisk(), name = 'm') => {
  const cluster = new SimCluster(settings)
  const node = await cluster.create(name, [...bootstrapFlags([name]), '--max-request-bytes=10000'], disk)
  const { member, state, logger, fatal } = node
  const log = disk.log.log!
  const backend = disk.stores.slots.get('store')!
  const put = (valueBytes = 1): Told => {
    const told = new Told()
    member.propose(putOf(valueBytes), MEMBER, told)
    return told
  }
  const read = (): Told => {
    const told = new Told()
    member.readBarrier(told)
    return told
  }
  const drive = <T>(work: Promise<T>): Promise<T> => cluster.drive(work)
  const open = (): Promise<void> => drive(node.open())
  const stop = (): Promise<void> => cluster.stop(node)
  return { clock: cluster.clock, node, logger, fatal, member, state, log, disk, backend, put, read, open, stop, drive }
}

t.test(
  'a new single member elects itself at once, publishes its name, and marks its store with the version',
  async (t) => {
    const { clock, member, state, backend, open, logger, stop } = await setup()
    await open()
    t.ok(clock.monotonicMs() < 100, 'a single voter does not wait for an election timeout')
    t.equal(member.isLeader, true)
    matches(t, state.membership.get(member.id), { name: 'm', clientUrls: ['http://m:2'] })
    t.equal(state.membership.clusterVersion, '3.7.0')
    t.ok(logger.lines.includes('info published local member to cluster through raft'))
    await clock.advance(200)
    t.equal(Buffer.from(backend.get('meta', Buffer.from('storageVersion'))!).toString(), '3.7.0')
    await stop()
    t.equal(clock.timers, 0)
  },
)

t.test('a restarted member keeps ids, version and data, and publishes again', async (t) => {
  const first = await setup()
  await first.open()
  const told = first.put()
  await first.clock.settle()
  t.equal(told.last, 'ok')
  await first.stop()
  const again = await setup({}, first.disk, 'renamed')
  t.equal(again.member.applied.index, first.member.applied.index)
  const reading = again.read()
  await again.open()
  t.equal(reading.last, 'ok', 'a read from before the first commit of the term is answered')
  t.equal(again.state.store.revision, 2)
  t.equal(again.member.id, first.member.id)
  t.equal(again.member.term, first.member.term + 1)
  matches(t, again.state.membership.get(again.member.id), { name: 'renamed' })
  t.equal(again.log.entries.length, first.member.applied.index + 2, 'an empty entry and the publication')
  await again.stop()
})

t.test('nothing is acknowledged before it is durable', async (t) => {
  const { clock, log, put, open, stop } = await setup()
  await open()
  log.isHeld = true
  const told = put()
  await clock.advance(3000)
  t.same(told.answers, [])
  log.resume()
  await clock.settle()
  t.same(told.answers, ['ok'])
  await stop()
})

t.test('proposals of one turn form one batch', async (t) => {
  const { clock, log, put, open, stop } = await setup()
  await open()
  await clock.settle()
  log.calls.length = 0
  const told = Array.from({ length: 50 }, () => put())
  await clock.settle()
  t.equal(log.calls.filter((call) => call === 'append 50').length, 1)
  t.ok(told.every(({ last }) => last === 'ok'))
  await stop()
})

t.test(
  'a request that was accepted and not applied in time fails with "request timed out", and may still be applied',
  async (t) => {
    const { clock, log, state, put, open, stop } = await setup()
    await open()
    await clock.advance(3000)
    log.isHeld = true
    const told = put()
    await clock.advance(6900)
    t.same(told.answers, [])
    await clock.advance(300)
    t.same(told.answers, [errors.timeout.message])
    log.resume()
    await clock.settle()
    t.equal(state.store.revision, 2)
    t.equal(told.answers.length, 1)
    await stop()
  },
)

t.test('a request without any leader fails with the plain deadline error, and is never applied', async (t) => {
  const { clock, log, state, member, put, drive, node, stop } = await setup()
  log.isHeld = true
  const opening = node.open()
  await clock.advance(50)
  t.equal(member.isLeader, false, 'its own vote is not durable yet')
  const early = put()
  await clock.advance(7200)
  t.same(early.answers, [errors.deadlineExceeded.message])
  const late = put()
  log.resume()
  await drive(opening)
  await clock.settle()
  t.equal(late.last, 'ok', 'what still waits goes in when there is a leader')
  t.equal(state.store.revision, 2, 'what was given up does not')
  await stop()
})

t.test('a request from shortly before an election fails with "possibly due to previous leader failure"', async (t) => {
  const { clock, log, member, put, drive, node, stop } = await setup()
  log.isHeld = true
  const opening = node.open()
  await clock.advance(5000)
  const before = put()
  await clock.advance(500)
  holdRequests(log)
  log.resume()
  await clock.until(() => member.isLeader)
  const after = put()
  await clock.advance(7500)
  t.equal(before.last, errors.timeoutLeaderFailure.message)
  t.equal(after.last, errors.timeout.message)
  log.append = MemoryLog.prototype.append.bind(log)
  log.resume()
  await drive(opening)
  await stop()
})

t.test('a read without confirmation times out', async (t) => {
  const { clock, log, read, drive, node, stop } = await setup()
  log.isHeld = true
  const opening = node.open()
  const reading = read()
  await clock.advance(6900)
  t.same(reading.answers, [])
  await clock.advance(300)
  t.same(reading.answers, [errors.timeout.message])
  log.resume()
  await drive(opening)
  await stop()
})

t.test('reads do not wait for a log write of another request', async (t) => {
  const { clock, log, put, read, open, stop } = await setup()
  await open()
  log.isHeld = true
  put()
  await clock.settle()
  const reading = read()
  await clock.settle()
  t.equal(reading.last, 'ok')
  log.resume()
  await stop()
})

t.test('requests above the size limit are refused at once', async (t) => {
  const { put, open, state, stop } = await setup()
  await open()
  t.equal(put(10_000).last, errors.requestTooLarge.message)
  t.equal(put(9_900).last, undefined)
  await stop()
  t.ok(state.store.revision <= 2)
})

t.test('a slow backend delays proposals until it has caught up', async (t) => {
  const { clock, backend, put, open, stop, state } = await setup({
    options: { commit: { intervalMs: 100, operationsMax: 10_000, bytesMax: 5000, unflushedBytesMax: 5000 } },
  })
  const gate: { open?: () => void } = {}
  const write = backend.write.bind(backend)
  await open()
  await clock.advance(500)
  backend.write = async (rows) => {
    await new Promise<void>((resolve) => (gate.open = resolve))
    await write(rows)
  }
  const first = put(9000)
  await clock.settle()
  const second = put(9000)
  await clock.advance(3000)
  t.same([first.last, second.last], ['ok', undefined])
  t.equal(state.store.revision, 2)
  backend.write = write
  gate.open!()
  await clock.advance(10)
  t.equal(second.last, 'ok')
  await stop()
})

t.test('NOSPACE: a write over the quota is applied and answered once the alarm is active', async (t) => {
  const { clock, member, state, put, open, stop } = await setup({ flags: ['--quota-backend-bytes=30000'] })
  await open()
  put(9000)
  await clock.settle()
  const told = put(9000)
  await clock.settle()
  t.equal(told.last, errors.noSpace.message)
  t.equal(state.store.revision, 3)
  t.same(
    state.alarms.list().map(({ memberId, alarm }) => [memberId, alarm]),
    [[member.id, etcdserverpb.AlarmType.NOSPACE]],
  )
  const refused = put(1)
  await clock.settle()
  t.equal(refused.last, errors.noSpace.message)
  t.equal(state.store.revision, 3)
  await stop()
})

t.test(
  'compactions and changes of alarms are authorized by the member that receives them, and logged as root',
  async (t) => {
    const { clock, member, log, state, open, stop } = await setup()
    await open()
    const hashedPassword = Buffer.from('hash').toString('base64')
    const { authStore } = state
    for (const name of ['root', 'ann', 'bob'])
      addUser(authStore, Object.assign(new etcdserverpb.AuthUserAddRequest(), { name, hashedPassword }), () => NOTHING)
    for (const user of ['root', 'ann'])
      grantRole(authStore, Object.assign(new etcdserverpb.AuthUserGrantRoleRequest(), { user, role: 'root' }))
    t.equal(enableAuth(authStore), undefined)
    const { revision } = authStore
    for (const make of [() => compactionRequest(1), () => noSpaceAlarmRequest(member.id)]) {
      const entries = log.entries.length
      const propose = (name: string): Told => {
        const told = new Told()
        member.propose(make(), { kind: 'user', name, authRevision: revision }, told)
        return told
      }
      t.equal(propose('bob').last, errors.permissionDenied.message)
      propose('ann')
      await clock.settle()
      t.equal(log.entries.length, entries + 1, 'only the permitted request is logged')
      const { data } = log.entries.at(-1)!
      const { header } = etcdserverpb.InternalRaftRequestCodec.decode(data, 0, data.length)
      matches(
        t,
        header,
        { username: 'root', authRevision: revision },
        'members of earlier releases authorize this name again',
      )
    }
    await stop()
  },
)

t.test('NOSPACE: a check before the proposal raises the alarm once', async (t) => {
  const { clock, member, log, state, open, stop } = await setup({ flags: ['--quota-backend-bytes=30000'] })
  await open()
  t.equal(member.hasRoomFor(new etcdserverpb.InternalRaftRequest()), true)
  t.equal(member.hasRoomFor(putOf(30)), true)
  const entries = log.entries.length
  t.equal(member.hasRoomFor(putOf(30_000)), false)
  const found: number[] = []
  for (let i = 0; i < 10; i++) member.raiseNoSpace(() => found.push(state.alarms.list().length))
  t.same(found, [], 'whoever is refused waits for the log')
  await clock.settle()
  t.same(found, new Array(10).fill(1), 'and finds the alarm')
  t.equal(log.entries.length, entries + 1)
  t.equal(state.alarms.list().length, 1)
  await stop()
})

t.test('a failed log write is fatal: nothing is acknowledged or written to the backend afterwards', async (t) => {
  const { clock, log, fatal, backend, put, open, stop } = await setup()
  await open()
  put()
  await clock.settle()
  log.failure = new Error('disk gone')
  const batches = backend.batches.length
  const told = put()
  await clock.advance(500)
  t.same(
    fatal.map(({ message }) => message),
    ['disk gone'],
  )
  t.equal(backend.batches.length, batches)
  t.same(told.answers, [])
  log.failure = undefined
  await stop()
  t.same(told.answers, [errors.stopped.message])
  t.equal(backend.batches.length, batches)
})

t.test('an entry that cannot be applied is fatal, and no part of it becomes durable', async (t) => {
  const { clock, state, backend, fatal, put, open, stop } = await setup()
  await open()
  await clock.advance(300)
  const batches = backend.batches.length
  state.store.onCommit({
    onTxn: () => {
      throw new Error('a bug')
    },
  })
  put()
  await clock.advance(1000)
  t.same(
    fatal.map(({ message }) => message),
    ['a bug'],
  )
  t.equal(backend.batches.length, batches)
  await stop()
  t.equal(backend.batches.length, batches)
})

t.test('close answers each call once, saves everything, and refuses new calls', async (t) => {
  const { clock, member, log, backend, state, put, read, open, drive, stop } = await setup()
  await open()
  put()
  await clock.settle()
  log.isHeld = true
  const told = [put(), put()]
  await clock.settle()
  told.push(put())
  const closing = member.close()
  told.push(put(), read())
  t.equal(member.close(), closing, 'idempotent')
  await clock.advance(50)
  t.notOk(log.isClosed, 'a write is under way')
  log.resume()
  await drive(closing)
  for (const { answers } of told) t.same(answers, [errors.stopped.message])
  t.ok(log.isClosed)
  await stop()
  t.equal(clock.timers, 0)
  const applied = backend.get('meta', Buffer.from('consistent_index'))!
  t.equal(Number(Buffer.from(applied).readBigUInt64BE()), member.applied.index)
  const batches = backend.batches.length
  member.noteRows()
  await clock.advance(1000)
  t.equal(backend.batches.length, batches, 'background work of the store starts no batch')
  t.equal(state.store.revision, 2)
})

t.test('close ends an open that is still running', async (t) => {
  for (const advance of [0, 50, 3000]) {
    const { clock, member, log, drive, node, stop } = await setup()
    log.isHeld = true
    const opening = node.open()
    await clock.advance(advance)
    const closing = member.close()
    log.resume()
    await drive(opening)
    await drive(closing)
    await stop()
    t.equal(clock.timers, 0)
    t.equal(member.pendingProposals, 0)
  }
})

t.test('a refused publication is repeated after a pause', async (t) => {
  const { clock, log, logger, drive, node, stop } = await setup({ options: { requestTimeoutMs: 1000 } })
  holdRequests(log)
  const opening = node.open()
  await clock.advance(5000)
  const failures = logger.lines.filter((line) => line.startsWith('warn failed to publish')).length
  t.ok(failures >= 3 && failures <= 5, `${failures} failures`)
  log.append = MemoryLog.prototype.append.bind(log)
  log.resume()
  await drive(opening)
  t.ok(logger.lines.includes('info published local member to cluster through raft'))
  await stop()
})

t.test('snapshots release the log, and a restart from one restores everything', async (t) => {
  const { clock, log, put, open, disk, stop } = await setup({
    flags: ['--snapshot-count=20', '--snapshot-catchup-entries=5'],
  })
  await open()
  for (let i = 0; i < 50; i++) {
    put()
    await clock.advance(10)
  }
  await clock.advance(200)
  t.ok(log.snapshot !== undefined && log.snapshot.index >= 20)
  t.equal(log.calls.at(log.calls.indexOf(`snapshot ${log.snapshot!.index}`) + 1), `release ${log.snapshot!.index}`)
  await stop()
  const again = await setup({}, disk)
  await again.open()
  t.equal(again.state.store.revision, 51)
  await again.stop()
})

t.test('files are purged periodically, and a failure is only logged', async (t) => {
  const { clock, log, logger, fatal, open, stop } = await setup()
  await open()
  log.calls.length = 0
  await clock.advance(30_000)
  t.ok(log.calls.includes('purge 5 5'))
  log.purge = async () => {
    throw new Error('denied')
  }
  await clock.advance(30_000)
  t.ok(logger.lines.includes('error failed to purge files'))
  t.same(fatal, [])
  await stop()
})

t.test('leases restart with their full TTL after a restart, and are revoked when they expire', async (t) => {
  const grant = new etcdserverpb.InternalRaftRequest()
  grant.leaseGrant = new etcdserverpb.LeaseGrantRequest()
  grant.leaseGrant.id = 7n as never
  grant.leaseGrant.ttl = 10
  const first = await setup()
  await first.open()
  await first.drive(proposeAsMember(first.member, grant))
  await first.clock.advance(9000)
  await first.stop()
  const again = await setup({}, first.disk)
  await again.open()
  await again.clock.advance(10_900)
  t.equal(again.state.lessor.size, 1, 'TTL and an election timeout from the restart on')
  await again.clock.advance(1000)
  t.equal(again.state.lessor.size, 0)
  await again.stop()
})

t.test('a member whose version is below the cluster version does not open', async (t) => {
  const first = await setup()
  await first.open()
  await first.drive(proposeAsMember(first.member, clusterVersionRequest('3.8.0')))
  await first.stop()
  const again = await setup({}, first.disk)
  await rejects(t, again.open(), { name: 'VersionTooLow' })
  await again.stop()
  t.equal(again.clock.timers, 0)
  const newer = await setup({ options: { serverVersion: '3.8.4' } }, first.disk)
  await newer.open()
  await newer.stop()
})

t.test('encodes the requests of the member itself', async (t) => {
  matches(t, publishRequest(5n as MemberId, 'n', ['u']).clusterMemberAttrSet, {
    memberId: 5n,
    memberAttributes: { name: 'n', clientUrls: ['u'] },
  })
  matches(t, noSpaceAlarmRequest(5n as MemberId).alarm, { action: 1, memberId: 5n, alarm: 1 })
})
