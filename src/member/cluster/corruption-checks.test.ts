import t from 'tap'
import { type MemberId, NO_MEMBER } from '../../base/index.ts'
import type { Status } from '../../env/index.ts'
import { type MemberRecord, errors } from '../../proto/index.ts'
import { CorruptionChecks, type CorruptionOptions, DataInconsistent } from './corruption-checks.ts'
import type { PeerHash } from './peer-queries.ts'
import { LogLines } from '#support/member.ts'
import { HandClock } from '#support/env.ts'
import { rejects } from '#support/match.ts'

const OFF: CorruptionOptions = { initialCheck: false, periodMs: 0, compactHashMs: 0 }
const ok = (hash: number, compactRevision = 5, revision = 10): PeerHash => ({
  kind: 'ok',
  hash,
  compactRevision,
  revision,
})
const refused = (status: Status): PeerHash => ({ kind: 'refused', status })

const memberOf = (id: bigint): MemberRecord => ({
  id: id as MemberId,
  peerUrls: [],
  isLearner: false,
  name: '',
  clientUrls: [],
})

/** Member 1 queries members 2, 3 and so on, which answer with `peers`. `own` holds its own hashes, one per call. */
const setup = (
  peers: readonly (PeerHash | undefined)[],
  own: readonly { hash: number; wholeHash?: number; compactRevision?: number; hashRevision?: number }[] = [{ hash: 7 }],
  options: Partial<CorruptionOptions> = {},
) => {
  const clock = new HandClock()
  const logger = new LogLines()
  const alarms: MemberId[] = []
  const rebuilt: MemberId[] = []
  const asked: string[] = []
  const hashes = own.map(({ hash, wholeHash, compactRevision = 5, hashRevision = 10 }) => ({
    hash,
    ...(wholeHash !== undefined && { wholeHash }),
    compactRevision,
    hashRevision,
  }))
  let next = 0
  const state = {
    leads: true,
    barrier: undefined as Status | undefined,
    compactions: hashes,
    rebuilds: false,
    etcd: false,
  }
  const checks = new CorruptionChecks({
    self: 1n as MemberId,
    clock,
    logger,
    corruption: { ...OFF, ...options },
    etcdMembers: {
      get any() {
        return state.etcd
      },
      ids: () => (state.etcd ? [3n as MemberId] : []),
    },
    membership: { members: () => [1, ...peers.map((_, i) => i + 2)].map((id) => memberOf(BigInt(id))) },
    leadership: {
      get isLeader() {
        return state.leads
      },
    },
    store: {
      hashKv: async () => {
        const found = hashes[Math.min(next++, hashes.length - 1)]!
        return { kind: 'ok', currentRevision: found.hashRevision, ...found }
      },
      compactionHashes: () => state.compactions,
    },
    queries: {
      hashOf: async (id, revision) => {
        asked.push(`${id}@${revision}`)
        return peers[Number(id) - 2]
      },
    },
    barrier: { passed: async () => state.barrier },
    proposer: {
      submitAsync: async ({ alarm }) => {
        alarms.push(alarm!.memberId)
        return { response: undefined, status: undefined, swept: undefined }
      },
    },
    replacements: {
      rebuild: async (id) => {
        rebuilt.push(id)
        return state.rebuilds
      },
    },
  })
  return { clock, logger, alarms, rebuilt, asked, state, checks }
}

t.test('the initial check fails only for a different hash of the same compaction', async (t) => {
  const fine: [string, (PeerHash | undefined)[]][] = [
    ['equal', [ok(7), ok(7)]],
    ['another compaction', [ok(8, 6)]],
    ['no answer', [undefined]],
    ['behind', [refused(errors.futureRevision)]],
    ['ahead', [refused(errors.compacted)]],
    ['nobody else', []],
  ]
  for (const [name, peers] of fine) {
    const { checks, logger } = setup(peers)
    await t.resolves(checks.initialCheck(), name)
    t.ok(logger.lines.includes('info initial corruption checking passed; no corruption'), name)
  }
  await t.resolves(setup([ok(7), ok(8)]).checks.initialCheck(), 'a quorum has the same hash')
  const { checks, asked } = setup([undefined, ok(8)])
  await rejects(t, checks.initialCheck(), {
    name: 'DataInconsistent',
    message: '1 found data inconsistency with peers',
  })
  t.same(asked, ['2@10', '3@10'])
})

t.test('etcd members have a hash of their own, without the puts that etcd loses', async (t) => {
  for (const [isEtcd, alarms] of [
    [true, []],
    [false, [3n]],
  ] as const) {
    const one = setup([ok(9), ok(7)], [{ hash: 7, wholeHash: 9 }])
    one.state.etcd = isEtcd
    await one.checks.periodicCheck()
    t.same(one.alarms, alarms)
  }
  const other = setup([ok(9), ok(8)], [{ hash: 7, wholeHash: 9 }])
  other.state.etcd = true
  await other.checks.periodicCheck()
  t.same(other.alarms, [3n])
})

t.test('the periodic check raises at most one alarm', async (t) => {
  const rows: [string, (PeerHash | undefined)[], Parameters<typeof setup>[1], MemberId[]][] = [
    ['equal', [ok(7), ok(7)], undefined, []],
    ['no answer, refusals', [undefined, refused(errors.compacted)], undefined, []],
    ['another hash', [ok(7), ok(8)], undefined, [3n as MemberId]],
    ['two with another hash', [ok(9), ok(8)], undefined, [2n as MemberId]],
    ['another hash of another compaction', [ok(8, 4)], undefined, []],
    ['a revision ahead of the leader', [ok(7, 5, 11)], undefined, [2n as MemberId]],
    ['no more once the leader has caught up', [ok(7, 5, 11)], [{ hash: 7 }, { hash: 9, hashRevision: 11 }], []],
    ['a compaction ahead of the leader', [ok(8, 6)], undefined, [2n as MemberId]],
    ['the own hash changes', [ok(7)], [{ hash: 7 }, { hash: 8 }], [1n as MemberId]],
    ['the own hash moves on', [ok(7)], [{ hash: 7 }, { hash: 8, hashRevision: 11 }], []],
  ]
  for (const [name, peers, own, alarms] of rows) {
    const one = setup(peers, own)
    await one.checks.periodicCheck()
    t.same(one.alarms, alarms, name)
  }
  const late = setup([ok(8)])
  late.state.barrier = errors.timeout
  await late.checks.periodicCheck()
  t.same(late.alarms, [])
})

t.test('compaction hashes: the minority is corrupt; without a majority the alarm names no member', async (t) => {
  const rows: [string, (PeerHash | undefined)[], MemberId[]][] = [
    ['equal', [ok(7), ok(7)], []],
    ['one differs', [ok(7), ok(8)], [3n as MemberId]],
    ['the leader differs', [ok(8), ok(8)], [1n as MemberId]],
    ['two of five differ', [ok(7), ok(7), ok(8), ok(9)], [4n, 5n] as MemberId[]],
    ['no majority', [ok(8)], [NO_MEMBER]],
    ['all differ', [ok(8), ok(9)], [NO_MEMBER]],
    ['those who do not answer do not count', [undefined, ok(8)], [NO_MEMBER]],
    ['another compaction', [ok(8, 4), ok(7)], []],
  ]
  for (const [name, peers, alarms] of rows) {
    const one = setup(peers)
    await one.checks.compactHashCheck()
    t.same(one.alarms, alarms, name)
  }
})

t.test('compaction hashes are compared from the newest on, until one was checked on all members', async (t) => {
  const compactions = [
    { hash: 9, compactRevision: 8, hashRevision: 30 },
    { hash: 7, compactRevision: 5, hashRevision: 20 },
    { hash: 5, compactRevision: 3, hashRevision: 15 },
  ]
  const { checks, asked, alarms } = setup([ok(7), ok(7)], compactions)
  await checks.compactHashCheck()
  t.same(asked, ['2@30', '3@30', '2@20', '3@20'])
  await checks.compactHashCheck()
  t.same(asked.slice(4), ['2@30', '3@30'], 'only what is newer than the last one that was complete')
  t.same(alarms, [])
  const alone = setup([], compactions)
  await alone.checks.compactHashCheck()
  t.same(alone.asked, [])
})

t.test('checks run periodically, on the leader only, one at a time', async (t) => {
  const { clock, checks, asked, state, logger } = setup([ok(7)], undefined, { periodMs: 1000, compactHashMs: 1500 })
  checks.open()
  await clock.advance(1000)
  t.same(asked, ['2@10'])
  await clock.advance(500)
  t.equal(asked.length, 2, 'of compactions')
  state.leads = false
  await clock.advance(3000)
  t.equal(asked.length, 2)
  state.leads = true
  state.compactions = []
  Object.defineProperty(state, 'barrier', {
    get: () => {
      throw new Error('closed')
    },
  })
  await clock.advance(1000)
  t.ok(logger.lines.includes('warn failed to check hash KV'))
  checks.close()
  t.equal(clock.timers, 0)
  const off = setup([ok(7)])
  off.checks.open()
  t.equal(off.clock.timers, 0)
})

t.test('hashes of compactions are compared with etcd members only on request', async (t) => {
  for (const compactHashBesideEtcd of [false, true]) {
    const { clock, checks, asked, state } = setup([ok(7)], undefined, { compactHashMs: 1000, compactHashBesideEtcd })
    state.etcd = true
    checks.open()
    await clock.advance(1000)
    t.equal(asked.length, compactHashBesideEtcd ? 1 : 0)
    state.etcd = false
    state.compactions = [{ hash: 7, compactRevision: 5, hashRevision: 20 }]
    await clock.advance(1000)
    t.equal(asked.length, compactHashBesideEtcd ? 2 : 1, 'the last of them has left')
    checks.close()
  }
})

t.test('a single differing member is rebuilt instead of raising an alarm, if all others agree', async (t) => {
  const none: MemberId[] = []
  const cases: [string, (PeerHash | undefined)[], number | undefined][] = [
    ['a follower', [ok(7), ok(8)], 3],
    ['the leader', [ok(8), ok(8)], 1],
    ['one of two', [ok(8)], undefined],
    ['one of three, while another does not answer', [ok(8), undefined], undefined],
    ['one of three, while another is at another compaction', [ok(8), ok(7, 4)], undefined],
    ['two against two', [ok(7), ok(8), ok(8)], undefined],
    ['nobody agrees', [ok(8), ok(9)], undefined],
  ]
  for (const [name, peers, odd] of cases) {
    for (const check of ['periodicCheck', 'compactHashCheck'] as const) {
      const { checks, alarms, rebuilt, state } = setup(peers)
      state.rebuilds = true
      await checks[check]()
      t.same(rebuilt, odd === undefined ? none : [BigInt(odd)], `${name}, ${check}`)
      if (odd !== undefined) t.same(alarms, none, name)
      const refusing = setup(peers)
      await refusing.checks[check]()
      if (odd !== undefined) t.equal(refusing.alarms.length, 1, `${name}: who cannot be rebuilt gets the alarm`)
    }
  }
})

t.test('the initial check reports whether only this member differs', async (t) => {
  const isAlone = (peers: readonly PeerHash[]): Promise<unknown> =>
    setup(peers)
      .checks.initialCheck()
      .catch((error: unknown) => error instanceof DataInconsistent && error.isAlone)
  t.equal(await isAlone([ok(8), ok(8)]), true)
  t.equal(await isAlone([ok(9), ok(8)]), false)
  t.equal(await isAlone([ok(8)]), false)
})
