import t from 'tap'
import { type MemberId, NO_MEMBER } from '../../base/index.ts'
import { silentLogger } from '../../env/index.ts'
import { Membership, RowBuffer } from '../../core/apply/index.ts'
import { errors } from '../../proto/index.ts'
import { EtcdMembers } from '../cluster/etcd-members.ts'
import { HeldVersion } from '../cluster/held-version.ts'
import { ClusterVersion, VersionTooLow } from '../cluster/cluster-version.ts'
import { LeaderTracker } from './leadership.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'

const [A, B] = [1n as MemberId, 2n as MemberId]

t.test('reports another leader only when it differs from the last known one', async (t) => {
  const leadership = new LeaderTracker({
    self: A,
    tickMs: 100,
    clock: new HandClock(),
    barrier: { wait: () => undefined },
  })
  const rows = [
    [A, { isOther: false, gained: true, lost: false }],
    [NO_MEMBER, { isOther: false, gained: false, lost: true }],
    [A, { isOther: false, gained: true, lost: false }],
    [B, { isOther: true, gained: false, lost: true }],
    [NO_MEMBER, { isOther: false, gained: false, lost: false }],
    [A, { isOther: true, gained: true, lost: false }],
    [A, { isOther: false, gained: false, lost: false }],
  ] as const
  for (const [i, [leader, expected]] of rows.entries()) {
    t.same(leadership.change(leader, i), expected, `step ${i}`)
    t.equal(leadership.isLeader, leader === A)
  }
  t.equal(leadership.electedMs, 5)
})

t.test('a leader is sure while its ticks are on time', async (t) => {
  const leadership = new LeaderTracker({
    self: A,
    tickMs: 100,
    clock: new HandClock(),
    barrier: { wait: () => undefined },
  })
  t.notOk(leadership.isSure(0), 'no leader')
  leadership.change(A, 0)
  t.ok(leadership.isSure(300))
  t.notOk(leadership.isSure(301), 'three ticks are missing')
  leadership.onTick(300)
  t.ok(leadership.isSure(600))
  leadership.onTick(601)
  t.notOk(leadership.isSure(601), 'the tick that ends a pause does not make up for it')
  leadership.onTick(700)
  t.notOk(leadership.isSure(700))
  leadership.onConfirmed(600)
  t.notOk(leadership.isSure(700), 'asked before the pause was over')
  leadership.onConfirmed(650)
  t.ok(leadership.isSure(700))
  leadership.change(B, 700)
  t.notOk(leadership.isSure(700))
})

interface VersionsOptions {
  readonly decided?: string
  readonly marked?: string
  readonly server?: string
  readonly members?: number
  /** Held cluster version that was saved before the start. */
  readonly saved?: string
  /** Versions of members 2, 3 and so on. */
  readonly others?: readonly (string | undefined)[]
}

const versions = (options: VersionsOptions = {}) => {
  const clock = new HandClock()
  const membership = new Membership(new RowBuffer(), 1)
  for (let id = 1; id <= (options.members ?? 1); id++) {
    membership.add({
      id: BigInt(id) as MemberId,
      peerUrls: [`http://${id}`],
      isLearner: false,
      name: '',
      clientUrls: [],
    })
  }
  if (options.decided !== undefined) membership.setClusterVersion(options.decided)
  const state = {
    leads: true,
    refuse: false,
    others: options.others ?? [],
    supported: '',
    stored: options.marked,
    etcd: false,
    saved: options.saved,
  }
  const serverVersion = options.server ?? '3.7.1'
  const etcdMembers = new EtcdMembers({
    membership,
    authStore: { enabled: false },
    network: { isEtcd: (id) => state.etcd && id === 2n, query: () => Promise.reject(new Error('not asked')) },
    requestTimeoutMs: 1000,
    logger: silentLogger,
  })
  const versionMark = { version: options.saved, save: async (version: string) => void (state.saved = version) }
  const held = new HeldVersion({ membership, serverVersion, versionMark, logger: silentLogger })
  const tooLow: Error[] = []
  const proposed: string[] = []
  const marks: string[] = []
  const version = new ClusterVersion({
    self: 1n as MemberId,
    membership,
    serverVersion,
    backend: { get: () => (state.stored === undefined ? undefined : Buffer.from(state.stored)) },
    rows: { put: (_bucket, _key, value) => void marks.push(Buffer.from(value).toString()) },
    committer: { noteRows: () => undefined },
    clock,
    logger: silentLogger,
    driver: { tenure: () => ({ canceled: false }) },
    leadership: {
      get isLeader() {
        return state.leads
      },
      get leader() {
        return (state.leads ? 1n : 2n) as MemberId
      },
    },
    queries: {
      versionsOf: async (id) => {
        const server = state.others[Number(id) - 2]
        return server === undefined ? undefined : { server, supported: state.supported }
      },
    },
    etcdMembers,
    held,
    onFatal: (error) => tooLow.push(error),
    proposer: {
      submitAsync: async ({ clusterVersionSet }) => {
        const to = clusterVersionSet!.ver
        proposed.push(to)
        if (!state.refuse) membership.setClusterVersion(to)
        return { response: undefined, status: state.refuse ? errors.timeout : undefined, swept: undefined }
      },
    },
  })
  return { clock, held, membership, state, proposed, marks, tooLow, version }
}

t.test('the leader decides on the lowest minor version of all members, and only raises it', async (t) => {
  const rows = [
    [{}, ['3.7.0'], ['3.7.0']],
    [{ decided: '3.5.0' }, ['3.7.0'], ['3.7.0']],
    [{ decided: '3.10.0', server: '3.11.2' }, ['3.11.0'], ['3.11.0']],
    [{ decided: '3.7.0' }, [], ['3.7.0']],
    [{ decided: '3.7.0', marked: '3.7.0' }, [], []],
    [{ decided: '3.7.0', marked: '3.6.0' }, [], ['3.7.0']],
    [{ decided: '3.8.0', server: '4.0.0' }, [], ['3.8.0']],
    [{ members: 3, others: ['3.7.1', '3.6.9'] }, ['3.6.0'], ['3.6.0']],
    [{ members: 3, others: ['3.8.1', '3.7.9'] }, ['3.7.0'], ['3.7.0']],
    [{ members: 3, others: ['3.7.1', undefined] }, ['3.0.0'], []],
    [{ members: 3, others: ['3.7.1', 'nonsense'] }, ['3.0.0'], []],
    [{ members: 3, others: ['3.7.1', undefined], decided: '3.0.0' }, [], []],
    [{ members: 3, others: ['3.7.1', '3.7.1'], decided: '3.0.0' }, ['3.7.0'], ['3.7.0']],
    [{ members: 3, others: ['3.6.1', '3.7.1'], decided: '3.7.0' }, [], ['3.7.0']],
  ] as const
  for (const [options, proposed, marks] of rows) {
    const one = versions(options)
    await one.version.open()
    await one.clock.settle()
    t.same([one.proposed, one.marks], [proposed, marks], JSON.stringify(options))
    one.version.close()
    t.equal(one.clock.timers, 0)
  }
})

t.test('beside etcd, the version of a cluster that waits for a member is not held', async (t) => {
  const { state, proposed, version } = versions({ members: 3, others: ['3.6.1', undefined], decided: '3.0.0' })
  state.etcd = true
  version.tick()
  await version.check()
  state.others = ['3.6.1', '3.7.1']
  await version.check()
  version.tick()
  t.same([proposed, state.saved], [['3.6.0'], '3.6.0'])
})

t.test('a refused version is proposed again; a follower only marks its store', async (t) => {
  const { clock, membership, state, proposed, marks, version } = versions()
  state.refuse = true
  await version.open()
  t.same([proposed, marks], [['3.7.0'], []])
  await clock.advance(4000)
  t.equal(proposed.length, 2)
  state.leads = false
  await clock.advance(4000)
  t.equal(proposed.length, 2)
  membership.setClusterVersion('3.6.0')
  await clock.advance(4000)
  t.same(marks, ['3.6.0'])
  version.close()
})

t.test('after a snapshot is installed, the mark of the new store takes effect', async (t) => {
  for (const [stored, expected] of [
    [undefined, ['3.7.0', '3.7.0']],
    ['3.6.0', ['3.7.0', '3.7.0']],
    ['3.7.0', ['3.7.0']],
  ] as const) {
    const { clock, state, marks, version } = versions({ decided: '3.7.0' })
    await version.open()
    state.stored = stored
    version.onInstalled()
    await clock.advance(4000)
    t.same(marks, expected, `holds ${stored}`)
    version.close()
  }
})

t.test('the mark of an import applies before the log has reached its version', async (t) => {
  for (const options of [{ saved: '3.6.0' }, { saved: '3.6.0', decided: '3.5.0' }]) {
    const one = versions(options)
    await one.version.check()
    t.same([one.proposed, one.version.isHeld], [['3.6.0'], true])
  }
})

t.test('with etcd members the version is held, until an operator raises it', async (t) => {
  const one = versions({ decided: '3.5.0', members: 2, others: ['3.5.30'] })
  one.state.etcd = true
  await one.version.open()
  await one.clock.settle()
  t.same([one.held.reportedVersion, one.state.saved], ['3.5.0', '3.5.0'])
  one.state.others = ['3.7.1']
  one.state.etcd = false
  await one.clock.advance(8000)
  t.same(one.proposed, [], 'the last etcd member has left')
  one.version.close()

  const quick = versions({ decided: '3.5.0', members: 2, others: ['3.5.30'] })
  await quick.version.open()
  quick.state.etcd = true
  quick.version.tick()
  quick.state.others = ['3.7.1']
  quick.state.etcd = false
  await quick.clock.advance(8000)
  t.same([quick.proposed, quick.state.saved], [[], '3.5.0'], 'it left before the next check')
  quick.version.close()

  const again = versions({ decided: '3.5.0', saved: '3.5.0', members: 2, others: ['3.5.0'] })
  await again.version.open()
  await again.clock.advance(4000)
  t.same([again.proposed, again.version.isHeld], [[], true], 'also after a restart')
  t.equal(await again.version.raise(), undefined)
  t.same([again.proposed, again.held.reportedVersion], [[], '3.5.0'], 'a member of 3.5 is left')
  again.state.supported = '3.7.1'
  t.equal(await again.version.raise(), undefined)
  t.same([again.proposed, again.version.isHeld, again.held.reportedVersion], [['3.7.0'], false, '3.7.1'])
  again.state.others = [undefined]
  again.membership.setClusterVersion('3.5.0')
  t.equal(await again.version.raise(), errors.unhealthy, 'a member does not answer')
  again.version.close()
})

t.test('a hold spreads from and to the leader, and ends with the version', async (t) => {
  for (const leads of [true, false]) {
    const one = versions({ decided: '3.5.0', members: 3, others: ['3.5.0', '3.7.1'] })
    Object.assign(one.state, { leads, supported: '3.7.1' })
    await one.version.open()
    await one.clock.settle()
    t.same([one.proposed, one.state.saved, one.held.reportedVersion], [[], '3.5.0', '3.5.0'], `leads: ${leads}`)
    one.membership.setClusterVersion('3.7.0')
    await one.clock.advance(4000)
    // Member 2 has not applied the new version yet.
    t.same([one.held.isHeld, one.state.saved], [false, '3.5.0'])
    one.version.close()
  }
})

t.test('versions collected before the leadership was lost are not proposed', async (t) => {
  const { clock, state, proposed, version } = versions({ members: 2, others: ['3.7.1'] })
  const opening = version.open()
  state.leads = false
  await opening
  await clock.settle()
  t.same(proposed, [])
  version.close()
})

t.test('a server below a new cluster version stops', async (t) => {
  const { clock, membership, state, marks, tooLow, version } = versions()
  state.leads = false
  await version.open()
  membership.setClusterVersion('3.8.0')
  await clock.advance(4000)
  matches(t, tooLow, [{ name: 'VersionTooLow' }])
  t.same(marks, [])
  version.close()
})

t.test('a server below the cluster version does not start', async (t) => {
  for (const [decided, server, fails] of [
    ['3.8.0', '3.7.1', true],
    ['4.0.0', '3.7.1', true],
    ['3.10.0', '3.9.9', true],
    ['3.7.0', '3.7.1', false],
    ['3.0.0', '3.7.1', false],
  ] as const) {
    const { version } = versions({ decided, server })
    if (fails) t.throws(() => version.verify(), VersionTooLow)
    else t.doesNotThrow(() => version.verify())
  }
  t.doesNotThrow(() => versions().version.verify())
})
