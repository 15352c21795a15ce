import t from 'tap'
import type { CallMetadata, GatedStream, MethodInfo, Status } from '../../env/index.ts'
import { computeMemberId, errors, etcdserverpb, healthpb, v3electionpb } from '../../proto/index.ts'
import { RequestGate } from './request-gate.ts'
import { FakeMember, make } from '#support/api/grpc.ts'
import { HandClock } from '#support/env.ts'

const metadata = (values: Record<string, string> = {}): CallMetadata => ({ get: (name) => values[name] })
const LEADER = { hasleader: 'true' }
const unary: MethodInfo = { service: 'etcdserverpb.KV', method: 'Put', kind: 'unary' }
const watch: MethodInfo = { service: 'etcdserverpb.Watch', method: 'Watch', kind: 'bidi_stream' }
const snapshot: MethodInfo = { service: 'etcdserverpb.Maintenance', method: 'Snapshot', kind: 'server_stream' }
const put = new etcdserverpb.PutRequest()

/** Returns the method that takes a request. */
const methodOf = (request: object): MethodInfo => ({
  ...unary,
  method: request.constructor.name.replace(/Request$/, ''),
})

const stream = (): GatedStream & { status: Status | undefined } => {
  const probe = { status: undefined as Status | undefined, abort: (status: Status) => void (probe.status ??= status) }
  return probe
}

const setUp = () => {
  const member = new FakeMember()
  const clock = new HandClock()
  const seen: string[] = []
  const gate = new RequestGate({
    member,
    clock,
    electionTimeoutMs: 1000,
    onClientRequest: (kind, version) => void seen.push(`${kind} ${version}`),
  })
  return { member, clock, gate, seen }
}

t.test('runs the checks in order', async (t) => {
  const { member, gate, seen } = setUp()
  const bad = metadata({ 'client-api-version': '\uFFFD', ...LEADER })
  member.isCapable = false
  member.isLearner = true
  member.loseLeader()
  t.equal(gate.unary(unary, put, bad), errors.notCapable)
  member.isCapable = true
  t.equal(gate.unary(unary, put, bad), errors.notSupportedForLearner)
  member.isLearner = false
  t.equal(gate.unary(unary, put, bad), errors.invalidClientApiVersion)
  t.same(seen, [], 'only calls with a version are counted')
  t.equal(gate.unary(unary, put, metadata({ 'client-api-version': '3.7.1', ...LEADER })), errors.noLeader)
  t.equal(gate.unary(unary, put, metadata()), undefined, 'nobody asked for a leader')
  t.equal(gate.unary(unary, put, metadata({ hasleader: 'TRUE' })), undefined)
  member.leader = member.id
  t.equal(gate.unary(unary, put, metadata(LEADER)), undefined)
  t.equal(gate.openStream(watch, metadata(), stream()), undefined)
  t.same(seen, ['unary 3.7.1', 'unary unknown', 'unary unknown', 'unary unknown', 'stream unknown'])
})

t.test('a learner serves only a few calls', async (t) => {
  const { member, gate } = setUp()
  member.isLearner = true
  const ask = (request: object): Status | undefined => gate.unary(methodOf(request), request, metadata())
  t.equal(ask(new etcdserverpb.StatusRequest()), undefined)
  t.equal(ask(new etcdserverpb.DefragmentRequest()), undefined)
  t.equal(ask(make(etcdserverpb.RangeRequest, { serializable: true })), undefined)
  t.equal(ask(new etcdserverpb.RangeRequest()), errors.notSupportedForLearner)
  t.equal(ask(put), errors.notSupportedForLearner)
  t.equal(ask(new etcdserverpb.AuthenticateRequest()), undefined)
  const { MemberListRequest, MemberRemoveRequest } = etcdserverpb
  t.equal(ask(new MemberListRequest()), undefined)
  t.equal(ask(make(MemberListRequest, { linearizable: true })), errors.notSupportedForLearner)
  t.equal(ask(make(MemberRemoveRequest, { id: member.id })), undefined, 'it may leave')
  t.equal(ask(make(MemberRemoveRequest, { id: computeMemberId([], 'x') })), errors.notSupportedForLearner)
  t.equal(gate.openStream(snapshot, metadata(), stream()), undefined)
  t.equal(gate.openStream(watch, metadata(), stream()), errors.notSupportedForLearner)
})

t.test('ends streams that require a leader after three checks without one', async (t) => {
  const { member, clock, gate } = setUp()
  const [asking, other, gone] = [stream(), stream(), stream()]
  gate.openStream(watch, metadata(LEADER), asking)
  gate.openStream(watch, metadata(), other)
  gate.openStream(watch, metadata(LEADER), gone)
  gate.closeStream(gone)
  t.equal(gate.watchedCount, 1)
  member.loseLeader()
  clock.tick(2999)
  t.equal(asking.status, undefined)
  member.leader = member.id
  clock.tick(1)
  member.loseLeader()
  clock.tick(2000)
  t.equal(asking.status, undefined, 'a leader in between starts the count again')
  t.equal(gate.openStream(watch, metadata(LEADER), stream()), errors.noLeader)
  clock.tick(1000)
  t.equal(asking.status, errors.noLeader)
  t.equal(other.status, undefined)
  t.equal(gone.status, undefined)
  t.equal(gate.watchedCount, 0)
})

t.test('a snapshot that requires a leader needs one only to begin', async (t) => {
  const { member, clock, gate } = setUp()
  const [saving, watching] = [stream(), stream()]
  gate.openStream(snapshot, metadata(LEADER), saving)
  gate.openStream(watch, metadata(LEADER), watching)
  member.loseLeader()
  t.equal(gate.openStream(snapshot, metadata(LEADER), stream()), errors.noLeader)
  clock.tick(3000)
  t.same([saving.status, watching.status], [undefined, errors.noLeader])
})

t.test('a timer runs only while a stream needs it, and closing leaves none', async (t) => {
  const { clock, gate } = setUp()
  const asking = stream()
  const open = (): unknown => gate.openStream(watch, metadata(LEADER), asking)
  t.equal(clock.timers, 0)
  open()
  gate.closeStream(asking)
  clock.tick(1000)
  t.equal(clock.timers, 0)
  open()
  t.equal(clock.timers, 1)
  gate.close()
  gate.close()
  t.equal(clock.timers, 0)
})

t.test('a read replica serves reads within its bound, and maintenance beyond it', async (t) => {
  const { member, gate, clock } = setUp()
  member.isLearner = member.isReadReplica = true
  const { KVService, LeaseService, MaintenanceService, WatchService } = etcdserverpb
  const services = [
    KVService,
    WatchService,
    LeaseService,
    MaintenanceService,
    v3electionpb.ElectionService,
    healthpb.HealthService,
  ]
  const calls = services.flatMap(({ name: service, methods }) =>
    Object.values<{ name: string }>(methods).map(({ name: method }) => ({ ...watch, service, method, open: stream() })),
  )
  const served = () => calls.filter((call) => gate.openStream(call, metadata(), call.open) === undefined)
  const names = (some: typeof calls): string => some.map(({ method }) => method).join(' ')
  const maintenance = 'Status Defragment Hash HashKV Snapshot'
  const within = served()
  clock.tick(5000)
  t.equal(
    names(within.filter(({ open }) => open.status === undefined)),
    `Range RangeStream Watch LeaseTimeToLive LeaseLeases ${maintenance} Leader Observe Check List Watch`,
  )
  member.lagRefusal = errors.timeout
  clock.tick(1000)
  t.equal(names(within.filter(({ open }) => open.status !== errors.timeout)), maintenance)
  t.equal(names(served()), maintenance)
})

t.test('a read replica beyond its bound refuses logins', async (t) => {
  const { member, gate } = setUp()
  member.isLearner = member.isReadReplica = true
  const login = () =>
    gate.unary({ ...unary, method: 'Authenticate' }, new etcdserverpb.AuthenticateRequest(), metadata())
  t.equal(login(), undefined)
  member.lagRefusal = errors.timeout
  t.equal(login(), member.lagRefusal)
})

t.test('a read replica beyond its bound tells callers that require a leader when there is none', async (t) => {
  for (const hasLeader of [true, false]) {
    const { member, gate, clock } = setUp()
    member.isLearner = member.isReadReplica = true
    const [asking, other] = [stream(), stream()]
    gate.openStream(watch, metadata(LEADER), asking)
    gate.openStream(watch, metadata(), other)
    const lags = (member.lagRefusal = errors.timeout)
    if (!hasLeader) member.loseLeader()
    clock.tick(1000)
    const refusals = (values: CallMetadata) => [
      gate.openStream(watch, values, stream()),
      gate.unary({ ...unary, method: 'Range' }, new etcdserverpb.RangeRequest(), values),
      gate.unary({ ...unary, method: 'Authenticate' }, new etcdserverpb.AuthenticateRequest(), values),
    ]
    t.same([asking.status, ...refusals(metadata(LEADER))], Array(4).fill(hasLeader ? lags : errors.noLeader))
    t.same([other.status, ...refusals(metadata())], Array(4).fill(lags))
    t.equal(gate.unary(unary, put, metadata(LEADER)), errors.notSupportedForLearner)
  }
})
