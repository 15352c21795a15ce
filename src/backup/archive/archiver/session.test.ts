import t, { type Test } from 'tap'
import { putEvent, ScriptedMember } from '#support/backup/archive/member.ts'
import { HandClock } from '#support/env.ts'
import { concatBytes, leaseId } from '../../../base/index.ts'
import { noMetrics, silentLogger } from '../../../env/index.ts'
import { memorySource } from '../../../storage/index.ts'
import { leasesAt, grantedTtlAt } from '../lease-log.ts'
import { RECORD_INTERVAL_MAX_MS, scanLog } from '../log-scan.ts'
import type { ArchiveStore } from '../store.ts'
import { ArchiveLag } from './lag.ts'
import { LeasePoll } from './lease-poll.ts'
import { LogWriter } from './log-writer.ts'
import { archiverMetrics } from './metrics.ts'
import { ArchiverSession } from './session.ts'

const LEASE_INTERVAL_MS = 20_000
const nothing = (): undefined => undefined

/** Starts a session at a member that has the lease 1. */
const scene = async (t: Test) => {
  const [clock, stopping, member] = [new HandClock(), new AbortController(), new ScriptedMember()]
  t.teardown(() => stopping.abort())
  member.leases.set(1n, 100)
  const written: Uint8Array[] = []
  const create = () => ({ append: (bytes: Uint8Array) => written.push(bytes) })
  const store = { create, appendPauseMs: 0, logBytesMax: Infinity, logAgeMaxMs: Infinity } as unknown as ArchiveStore
  const parts = { clock, metrics: archiverMetrics(noMetrics), signal: stopping.signal }
  const log = new LogWriter({
    ...parts,
    store,
    logger: silentLogger,
    writer: 'w',
    syncIntervalMs: 1,
    onDurable: nothing,
  })
  void new ArchiverSession({
    ...parts,
    member: member.endpoint(true),
    log,
    leases: new LeasePoll(clock, log, new Map()),
    lag: new ArchiveLag(0),
    leaseIntervalMs: LEASE_INTERVAL_MS,
    position: undefined,
    newTimeline: () => 't',
    onPosition: nothing,
    report: () => ({ archive: '00000000', lagMs: 0, reasons: [] }),
    onMembers: nothing,
    onAuth: nothing,
  }).run()
  /** Returns the calls about leases within the next `ms`. */
  const callsIn = async (ms: number): Promise<string[]> => {
    await clock.advance(0)
    await clock.advance(ms)
    return member.calls.splice(0).filter((name) => name.startsWith('Lease'))
  }
  const put = (...leases: bigint[]): void =>
    member.send({ events: leases.map((lease) => putEvent('k', ++member.revision, lease)) })
  t.same(await callsIn(1000), ['LeaseLeases', 'LeaseTimeToLive 1'])
  return { clock, member, callsIn, put, scan: () => scanLog(memorySource('log', concatBytes(written))) }
}

t.test('asks for a new lease alone and once, also if it has ended', async (t) => {
  const { member, callsIn, put, scan } = await scene(t)
  member.leases.set(2n, 7)
  put(0n, 1n, 2n, 2n, 3n)
  t.same((await callsIn(1000)).sort(), ['LeaseTimeToLive 2', 'LeaseTimeToLive 3'])
  t.equal(grantedTtlAt((await scan()).listings, leaseId(2n), Infinity), 7)
  put(2n, 3n, 4n)
  t.same(await callsIn(1000), ['LeaseTimeToLive 4'])
  t.same(await callsIn(LEASE_INTERVAL_MS), ['LeaseLeases'])
  put(2n)
  t.same(await callsIn(1000), [])
})

t.test('new leases neither hasten nor delay the listings', async (t) => {
  const { callsIn, put } = await scene(t)
  const calls: string[] = []
  for (let id = 2n; id < 500n; id++) {
    put(id)
    calls.push(...(await callsIn(100)))
  }
  t.equal(calls.filter((name) => name === 'LeaseLeases').length, 2, 'in 50 s')
})

t.test('a request for one lease says nothing about the others', async (t) => {
  const { clock, member, callsIn, put, scan } = await scene(t)
  member.leases.delete(1n)
  const endedMs = clock.wallMs()
  await callsIn(1000)
  member.leases.set(2n, 7).set(3n, 8)
  put(2n, 3n)
  await callsIn(1000)
  member.leases.delete(2n)
  await callsIn(LEASE_INTERVAL_MS)
  const { listings } = await scan()
  t.same([...leasesAt(listings, endedMs)!], [])
  t.same([...leasesAt(listings, Infinity)!], [[3n, 8]])
})

t.test('one listing replaces the requests for a backlog of ended leases', async (t) => {
  const { member, callsIn, put } = await scene(t)
  member.leases.set(900n, 7)
  put(...Array.from({ length: 1000 }, (_, i) => BigInt(i)))
  t.same(await callsIn(1000), ['LeaseLeases', 'LeaseTimeToLive 900'])
  put(2000n)
  t.same(await callsIn(1000), ['LeaseTimeToLive 2000'])
})

t.test('writes all fragments of a repeated revision, or none', async (t) => {
  const { member, callsIn, scan } = await scene(t)
  const [a, b] = [putEvent('a', 1), putEvent('b', 1)]
  member.send({ events: [a], fragment: true }, { events: [b] }, { events: [a, b] })
  await callsIn(1000)
  t.equal((await scan()).events, 2)
})

t.test('marks the log of a quiet cluster that sends progress notifications every 5 s, as under kubeadm', async (t) => {
  const { clock, member, callsIn, scan } = await scene(t)
  for (let i = 0; i < 8; i++) {
    member.send({})
    await callsIn(5000)
  }
  t.ok(clock.wallMs() - (await scan()).lastMark!.timeMs <= RECORD_INTERVAL_MAX_MS)
})

t.test('marks the log of a quiet cluster within two seconds of its start', async (t) => {
  const { callsIn, scan } = await scene(t)
  await callsIn(1000)
  t.equal((await scan()).periods.length, 1)
})
