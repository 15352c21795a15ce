import t from 'tap'
import { etcdserverpb, messageOf, methodKindOf, quoratepb, v3electionpb, v3lockpb } from '../../proto/index.ts'
import { HandClock } from '#support/env.ts'
import { FakeMember } from '#support/client/links.ts'
import { matches } from '#support/match.ts'
import { EtcdError } from '../api.ts'
import { type Endpoint, Endpoints } from './endpoints.ts'
import { NotSent } from '../link/link.ts'

const { KVService, PutRequest, RangeRequest } = etcdserverpb
const DIAL_MS = 2000
const LOST = new EtcdError('UNAVAILABLE', 'Connection dropped')

class DialedMember extends FakeMember {
  readonly #clock: HandClock
  state: 'up' | 'refusing' | 'silent' | 'distrusted' = 'up'
  dials = 0
  /** Error of calls that have reached the member. */
  failure: Error | undefined

  constructor(url: string, clock: HandClock) {
    super(url, clock)
    this.#clock = clock
    this.delayMs = (method) => {
      if (this.failure !== undefined && method !== 'MemberList') throw this.failure
      return 1
    }
  }

  async dial(timeoutMs: number, redials: boolean): Promise<void> {
    this.dials++
    const untilMs = this.#clock.monotonicMs() + timeoutMs
    while (this.state !== 'up') {
      if (this.#clock.monotonicMs() >= untilMs || (!redials && this.state !== 'silent'))
        throw new NotSent(`${this.endpoint} is ${this.state}`, this.state === 'distrusted')
      await new Promise<void>((resolve) => this.#clock.after(100, resolve))
    }
  }
}

function scene(urls = ['a', 'b', 'c']) {
  const clock = new HandClock()
  const members: Record<string, DialedMember> = {}
  const endpoints = new Endpoints(urls, {
    clock,
    stayAwake: () => () => undefined,
    dialTimeoutMs: DIAL_MS,
    timeoutMs: 5000,
    linkTo: (url) => (members[url] = new DialedMember(url, clock)),
  })
  /** Moves the clock until the promise has settled. Returns the time that it took, and its value or message. */
  const timed = async (promise: Promise<unknown>): Promise<{ ms: number; result: unknown }> => {
    const startMs = clock.monotonicMs()
    let end: { ms: number; result: unknown } | undefined
    void promise
      .catch((error: Error) => error.message)
      .then((result) => (end = { ms: clock.monotonicMs() - startMs, result }))
    await clock.advance(0)
    for (let i = 0; end === undefined && i < 600; i++) await clock.advance(25)
    return end!
  }
  const [a, b, c] = Object.values(members) as [DialedMember, DialedMember, DialedMember]
  const put = () => timed(endpoints.any(KVService, KVService.methods.put, new PutRequest()).then(() => 'OK'))
  const get = () => timed(endpoints.any(KVService, KVService.methods.range, new RangeRequest()).then(() => 'OK'))
  const counts = (method: string): number[] => Object.values(members).map((member) => member.count(method))
  return { clock, members, a, b, c, endpoints, timed, put, get, counts }
}

const readAt = (at: Endpoint): Promise<string> =>
  at.unary(KVService, KVService.methods.range, new RangeRequest()).then(() => at.url)

t.test('any: uses the first endpoint while it works, and dials no other', async (t) => {
  const { b, c, put, counts } = scene()
  await put()
  t.same([counts('Put'), b.dials, c.dials], [[1, 0, 0], 0, 0])
})

for (const state of ['refusing', 'silent'] as const) {
  t.test(`any: a write does not wait for ${state} endpoints`, async (t) => {
    const { a, b, put, counts } = scene()
    a.state = b.state = state
    const { ms, result } = await put()
    t.same([result, counts('Put')], ['OK', [0, 0, 1]])
    t.ok(ms <= (state === 'silent' ? 75 : 25), `${ms} ms`)
  })
}

t.test('any: waits for a member that starts, until the dial timeout', async (t) => {
  const { a, b, clock, put } = scene(['a', 'b'])
  a.state = 'refusing'
  b.state = 'silent'
  const failed = await put()
  t.equal(failed.result, 'a is refusing; b is silent')
  t.ok(failed.ms >= DIAL_MS && failed.ms < DIAL_MS + 200, `${failed.ms} ms`)
  clock.after(1000, () => (a.state = 'up'))
  matches(t, await put(), { result: 'OK' })
})

t.test('any: a refused certificate is reported at once, and alone', async (t) => {
  const { a, b, put } = scene(['a', 'b'])
  a.state = b.state = 'distrusted'
  t.same(await put(), { ms: 0, result: 'a is distrusted' })
})

t.test('any: after an unknown outcome a read is repeated, and a write is not', async (t) => {
  for (const failure of [LOST, new EtcdError('UNAVAILABLE', 'etcdserver: request timed out')]) {
    const [writing, reading] = [scene(), scene()]
    writing.a.failure = reading.a.failure = failure
    t.same([(await writing.put()).result, writing.counts('Put')], [failure.message, [1, 0, 0]])
    t.same([(await reading.get()).result, reading.counts('Range')], ['OK', [1, 1, 0]])
  }
})

t.test('any: a write that no member has executed goes to the next', async (t) => {
  const { a, b, put, counts } = scene()
  a.failure = new EtcdError('UNAVAILABLE', 'etcdserver: no leader')
  b.failure = new EtcdError('FAILED_PRECONDITION', 'etcdserver: rpc not supported for learner')
  t.same([(await put()).result, counts('Put')], ['OK', [1, 1, 1]])
})

t.test('each: reports every endpoint in order', async (t) => {
  for (const isSerial of [false, true]) {
    const { a, b, endpoints, timed } = scene()
    a.state = b.state = 'silent'
    const { ms, result } = await timed(endpoints.each(readAt, { isSerial }))
    matches(t, result, [
      { kind: 'failed', url: 'a', error: { code: 'UNAVAILABLE', message: 'a is silent' } },
      { kind: 'failed', url: 'b' },
      { kind: 'ok', url: 'c', value: 'c' },
    ])
    t.equal(Math.floor(ms / DIAL_MS), isSerial ? 2 : 1)
  }
})

t.test('follow: passes a lost member and a dead one, and ends at a refusal', async (t) => {
  const { a, b, c, endpoints, timed } = scene()
  a.failure = LOST
  b.state = 'refusing'
  const lost: unknown[] = []
  const follow = () => timed(endpoints.follow(readAt, { onLost: (_, url) => void lost.push(url) }))
  t.same([(await follow()).result, lost], ['c', ['a']])
  c.failure = new EtcdError('PERMISSION_DENIED', 'denied')
  t.same([(await follow()).result, lost], ['denied', ['a']])
})

t.test('follow: waits for the first connection only if it is patient', async (t) => {
  const { a, clock, endpoints, timed } = scene(['a'])
  a.state = 'refusing'
  clock.after(4 * DIAL_MS, () => (a.state = 'up'))
  t.equal((await timed(endpoints.follow(readAt))).result, 'a is refusing')
  t.equal((await timed(endpoints.follow(readAt, { isPatient: true }))).result, 'a')
})

t.test('follow: pauses between rounds, and ends with its signal', async (t) => {
  const { a, clock, endpoints, timed } = scene(['a'])
  a.failure = LOST
  const over = new AbortController()
  clock.after(3000, () => over.abort(new Error('enough')))
  t.same(await timed(endpoints.follow(readAt, { signal: over.signal })), { ms: 3000, result: 'enough' })
  t.ok(a.count('Range') > 5 && a.count('Range') < 15, `${a.count('Range')} attempts`)
})

t.test('learn: each address counts once, and members that are gone are closed', async (t) => {
  const { members, endpoints } = scene(['a:1', 'http://b:1'])
  endpoints.learn(['http://a:1', 'http://c:1'])
  const first = members['http://c:1']!
  endpoints.learn(['http://c:1', 'http://d:1'])
  t.same([endpoints.urls, first.isClosed], [['http://c:1', 'http://d:1', 'a:1', 'http://b:1'], false])
  endpoints.learn(['http://d:1'])
  t.same([endpoints.urls, first.isClosed], [['http://d:1', 'a:1', 'http://b:1'], true])
})

t.test("of etcd's methods, only those that change nothing count as reads", async (t) => {
  const { LeaseService, ClusterService, MaintenanceService, AuthService, AlarmRequest, AlarmAction } = etcdserverpb
  const services = [KVService, LeaseService, ClusterService, MaintenanceService, AuthService]
  const reads = [...services, v3lockpb.LockService, v3electionpb.ElectionService, quoratepb.InspectService].flatMap(
    (service) =>
      Object.values<{ name: string; request: { decode(bytes: Uint8Array): unknown } }>(service.methods)
        .filter((method) => methodKindOf(service.name, method.name, method.request.decode(new Uint8Array())).isRead)
        .map(({ name }) => name),
  )
  t.equal(
    reads.sort().join(' '),
    'Activity Alarm AuthStatus Hash HashKV History Keys Leader LeaseLeases LeaseTimeToLive MemberList Observe Range ' +
      'RangeStream RoleGet RoleList Snapshot Status Txn Usage UserGet UserList',
  )
  const disarm = messageOf(AlarmRequest, { action: AlarmAction.DEACTIVATE })
  t.notOk(methodKindOf(MaintenanceService.name, 'Alarm', disarm).isRead)
})
