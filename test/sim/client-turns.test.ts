// Locks, `lead`, maps and the leases of `put` in scripted scenes: what they report, and what they leave on the server.
import t, { type Test } from 'tap'
import { EtcdError, type Leadership, type ReportEvent } from '#src/index.ts'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { containing, matches, rejects } from '#support/match.ts'
import { type Program, type Stage, onStage } from './client/stage.ts'

const scene = (name: string, play: (t: Test, stage: Stage) => Promise<void>): void =>
  void t.test(name, (t) => onStage((stage) => play(t, stage)))

const refuse = (program: Program, code: EtcdError['code'], message: string, only?: string): void => {
  program.before = (method) => {
    if (method === (only ?? method)) throw new EtcdError(code, message)
  }
}
const cutOff = (program: Program): void => refuse(program, 'UNAVAILABLE', 'no route')
const heal = (program: Program): void => void (program.before = () => undefined)
const summary = (reports: readonly ReportEvent[]): string[] =>
  reports.map(({ type, level, name }) => `${level} ${type} ${name}`)

scene('a leader that is cut off is told a fifth of its TTL before its successor begins', async (t, stage) => {
  const { timeline, admin } = stage
  const first = stage.program()
  let toldMs = Infinity
  void first.client.lead('job', ({ ended }) => ended().then(() => (toldMs = timeline.nowMs)))
  await timeline.sleep(3000)
  cutOff(first)
  const noticeMs = (await admin.lead('job', () => timeline.nowMs))! - toldMs
  t.ok(noticeMs >= 2000, `${noticeMs} ms`)
  await timeline.sleep(40_000)
  t.strictSame(summary(first.reports).slice(0, 4), [
    'warn lost job',
    'warn repeated job',
    'warn failed job',
    'info failed job',
  ])
  matches(t, first.reports[1], {
    message: /^the work of job will run again, because its leadership was lost: no route; .* ttl .* longest outage$/,
    error: { code: 'UNAVAILABLE' },
    endpoint: 'a',
  })
})

scene('a leader outlasts an outage of 60 % of its TTL, whenever that begins', async (t, { timeline, program }) => {
  const outlasts = async (atMs: number): Promise<boolean | undefined> => {
    const own = program()
    await own.client.lead(`job${atMs}`, async () => {
      await timeline.sleep(atMs)
      cutOff(own)
      timeline.after(6000, () => heal(own))
      await timeline.sleep(10_000)
    })
    return own.reports.length === 0
  }
  t.notOk((await Promise.all(Array.from({ length: 18 }, (_, i) => outlasts(200 * i)))).includes(false))
})

scene('work that blocks is repeated with a warning, unless it returns within the TTL', async (t, stage) => {
  const { client, clock } = stage.program({ hasHook: false })
  const warnings = t.capture(process, 'emitWarning', () => undefined)
  const blocksMs = [11_000, 11_000, 9_000]
  const work = (): number => {
    clock.uptimeMs += blocksMs.shift()!
    return blocksMs.length
  }
  t.equal(await client.lead('job', work), 0)
  const repeated =
    /^etcd client: the work of job will run again, .* blocked or paused for at least \d+ ms; move blocking code/
  const lost = /^etcd client: the leadership of job is lost/
  matches(t, warnings.args().flat(), [lost, repeated, lost, repeated])
})

scene('the signal of work shows a loss before any timer has run', async (t, stage) => {
  const { client, clock } = stage.program()
  const seen: boolean[] = []
  const work = (leadership: Leadership): void => {
    if (seen.length > 0) return
    for (const ms of [7_500, 1_000]) seen.push(((clock.uptimeMs += ms), leadership.signal.aborted))
  }
  await client.lead('job', work)
  t.strictSame(seen, [false, true])
})

scene('each cause of a repetition has its remedy', async (t, { admin, program }) => {
  const { client, reports } = program()
  await admin.lock('other')
  const runs = [
    (leadership: Leadership) => admin.delete(leadership.key).then(() => leadership.ended()),
    () => client.lock('other', { timeoutMs: 500 }),
    () => undefined,
  ]
  await client.lead('job', async (leadership) => runs.shift()!(leadership))
  matches(t, reports, [
    { type: 'lost', message: /^the leadership of job is lost: job\/\w+ is gone$/ },
    { type: 'repeated', message: /is gone; check what has deleted its key/ },
    { type: 'repeated', message: /it has failed: the lock other is still held after 500 ms; catch this error/ },
  ])
})

scene("work that another client's login fails is not repeated", async (t, { program }) => {
  const [own, other] = [program(), program()]
  refuse(other, 'INVALID_ARGUMENT', 'etcdserver: authentication failed, invalid user ID or password')
  await rejects(
    t,
    own.client.lead('job', () => other.client.get('a')),
    { code: 'INVALID_ARGUMENT' },
  )
})

scene('a wait names the key in its way, and goes on', async (t, { timeline, admin, program }) => {
  const { client, reports } = program()
  const mail = await admin.namespace('app/').lock('jobs/mail')
  const own = client.namespace('app/')
  await rejects(t, own.lock('jobs', { timeoutMs: 500 }), {
    code: 'DEADLINE_EXCEEDED',
    message: containing(`the lock jobs is still held after 500 ms: the key ${mail.key} is in the way`),
  })
  timeline.after(1000, () => void mail.release())
  t.equal(await own.lead('jobs', () => 'led'), 'led')
  t.strictSame(summary(reports), ['info blocked jobs', 'warn blocked jobs'])
  matches(t, reports[1]!.message, containing(mail.key))
})

scene('a wait that times out tells a held lock from an outage', async (t, { timeline, admin, program }) => {
  const own = program()
  const { client } = own
  await admin.lock('job', { ttl: 600 })
  await rejects(t, client.lock('job'), { message: 'the lock job is still held after 10000 ms' })
  await rejects(t, client.elect('job', '', { timeoutMs: 400 }), {
    message: 'the election job still has another leader after 400 ms',
  })
  const enough = new AbortController()
  timeline.after(400, () => enough.abort(new Error('enough')))
  await rejects(t, client.lock('job', { signal: enough.signal }), { message: 'enough' })
  refuse(own, 'UNAVAILABLE', 'no route', 'Watch')
  await rejects(t, client.lock('job', { timeoutMs: 400 }), { message: 'no answer within 400 ms' })
  t.strictSame(own.reports, [], 'a candidate is no stranger')
})

scene('a lost lock is reported, and a released one is not', async (t, { admin, program }) => {
  const { client, reports } = program()
  await (await client.lock('released')).release()
  await client.lock('closed')
  const lock = await client.lock('job')
  await admin.delete(lock.key)
  await lock.ended()
  await client.close()
  matches(t, reports, [{ type: 'lost', level: 'info', message: /^the lock job is lost/, error: { code: 'NOT_FOUND' } }])
})

scene('a map reports why it has stopped', async (t, { timeline, program }) => {
  const own = program()
  const { client, reports } = own
  ;(await client.follow('closed/')).close()
  for (const reason of [undefined, new DOMException('too late', 'TimeoutError')]) {
    const over = new AbortController()
    await client.follow('signal/', { signal: over.signal })
    over.abort(reason)
  }
  refuse(own, 'UNIMPLEMENTED', 'no watches', 'Watch')
  const map = await client.follow('refused/')
  await timeline.until(() => map.signal.aborted, Infinity)
  heal(own)
  await client.follow('client/')
  await client.close()
  t.strictSame(summary(reports), ['info stopped signal/', 'warn stopped signal/', 'warn stopped refused/'])
  t.equal(reports[2]!.message, 'the map of refused/ has stopped: no watches')
})

scene('operations that are refused say so once a minute', async (t, { timeline, admin, program }) => {
  const own = program()
  const { client, reports } = own
  await admin.lock('job', { ttl: 600 })
  own.before = (method, nth) => {
    if (method !== 'Watch') return
    throw nth === 1 ? new EtcdError('UNAVAILABLE', 'cut') : new EtcdError('INVALID_ARGUMENT', 'authentication failed')
  }
  client.watch('key')
  await client.follow('map/')
  void client.elect('job', '').catch(() => undefined)
  await timeline.sleep(90_000)
  const once = ['warn blocked job', 'warn blocked key', 'warn blocked map/']
  t.strictSame(summary(reports).sort(), [...once, ...once].sort())
})

scene('a watch that the server cancels goes on if the reason passes', async (t, { admin, program }) => {
  const reasons = {
    'etcdserver: too many requests': 'goes on',
    'rpc error: code = Unavailable desc = etcdserver: no leader': 'goes on',
    'rpc error: code = DeadlineExceeded desc = late': 'goes on',
    'rpc error: code = Unknown desc = odd': 'odd',
    'mvcc: watcher range is empty': 'mvcc: watcher range is empty',
  }
  for (const [cancelReason, expected] of Object.entries(reasons)) {
    const own = program()
    own.before = (method, nth, responses, response) => {
      if (method === 'Watch' && nth === 1 && responses === 2)
        Object.assign(response!, { canceled: true, cancelReason, events: [] })
    }
    const watch = own.client.watch('key')
    await watch.ready
    await admin.put('key', '')
    t.equal(
      await watch.next().then(
        () => 'goes on',
        ({ message }: Error) => message,
      ),
      expected,
    )
  }
})

scene('a map that reads a corrupt cluster pauses between its attempts', async (t, { program }) => {
  const own = program()
  let reads = 0
  own.before = () => {
    if (++reads < 100) throw new EtcdError('DATA_LOSS', 'etcdserver: corrupt cluster')
  }
  await rejects(t, own.client.follow('a'), { code: 'DEADLINE_EXCEEDED' })
})

scene('a fence holds through every namespace', async (t, { admin, program }) => {
  const { client } = program()
  const clients = [client, client.namespace('a/'), client.namespace('a/').namespace('b/'), admin.namespace('c/')]
  for (const [i, holder] of clients.entries()) {
    const lock = await holder.lock('job')
    const outcomes = async (): Promise<unknown[]> => {
      const all = clients.flatMap((writer) => [
        writer.put('key', '', { if: lock }),
        writer.delete('key', { if: [{ ...lock }] }),
        writer.txn({ if: [lock] }).then(({ ok }) => ok || Promise.reject(new EtcdError('FAILED_PRECONDITION', ''))),
        writer.atomically((store) => store.put('key', ''), { if: lock }),
        writer.atomically((store) => store.get('key'), { if: lock }),
      ])
      return [
        ...new Set(
          await Promise.all(
            all.map((call) =>
              call.then(
                () => 'passes',
                ({ code }: EtcdError) => code,
              ),
            ),
          ),
        ),
      ]
    }
    t.strictSame(await outcomes(), ['passes'], `held by client ${i}`)
    await lock.release()
    t.strictSame(await outcomes(), ['FAILED_PRECONDITION'], 'released')
  }
})

scene('a release succeeds once the lock has ended anyway', async (t, { timeline, program }) => {
  const [closed, plain, cut] = [program(), program(), program()]
  const revoked = await closed.client.lock('a')
  await closed.client.close({ revokeLeases: true })
  await t.resolves(revoked.release())
  const left = await plain.client.lock('b')
  await plain.client.close()
  await rejects(t, left.release(), { code: 'CANCELLED' }, 'its key stays until the TTL')

  const lease = await cut.client.lease(5)
  const [early, shared] = [await cut.client.lock('c', { ttl: 5 }), await cut.client.lock('d', { lease })]
  const [late, lasting] = [await cut.client.lock('e', { ttl: 5 }), await cut.client.lock('f', { ttl: 60 })]
  cutOff(cut)
  await t.resolves(Promise.all([early.release(), shared.release()]), 'expires during the release')
  const startMs = timeline.nowMs
  await late.release()
  t.ok(timeline.nowMs - startMs <= 1000, 'had expired before')
  await rejects(t, lasting.release(), { code: 'UNAVAILABLE' })
})

scene("an instance's close revokes only the leases that stand for it", async (t, { admin, program }) => {
  for (const isInstance of [true, false]) {
    const { client } = program()
    const idle = () => client.namespace('a/').lease(3600, { keepAlive: false })
    const leases = { kept: await client.lease(3600), idle: await idle(), renewed: await idle(), locking: await idle() }
    await leases.renewed.renew()
    await client.lock('held', { lease: leases.locking })
    await (await client.lock('released', { lease: leases.idle })).release()
    for (const [name, lease] of Object.entries(leases)) await client.put(`data/${name}`, '', { lease })
    await (isInstance ? client.closeWithin({ revokeLeases: true }, 2000) : client.close({ revokeLeases: true }))
    t.strictSame(
      (await admin.getPrefix('')).map(({ key }) => key),
      isInstance ? ['data/idle'] : [],
    )
  }
})

scene('puts with a TTL leave one lease for each key', async (t, { timeline, admin, program }) => {
  const own = program()
  const { client } = own
  const ttl = { ttl: 3600 }
  const leases = async (): Promise<number> => (await timeline.sleep(200), (await admin.leases()).length)
  const puts = Array.from({ length: 30 }, (_, i) => client.namespace('a/').put('key', String(i), ttl))
  await Promise.all(puts)
  await client.put('key', '', ttl)
  t.strictSame([await leases(), await admin.count('')], [2, 2], 'concurrent overwrites')
  await rejects(t, client.put('key', '', { ...ttl, if: { key: 'key', exists: false } }), {
    code: 'FAILED_PRECONDITION',
  })
  await rejects(t, client.put('key', '', { ...ttl, if: { key: 'key' } }), { name: 'TypeError' })
  await rejects(t, client.put('key', 'x'.repeat(1_600_000), ttl), { message: /too large/ })
  t.equal(await leases(), 2, 'refusals')
  await client.put('key', 'kept', { keepLease: true })
  await client.txn({ if: [{ key: 'key', exists: false }], then: [{ put: 'key', value: '' }] })
  await client.put('key', '')
  await client.atomically((store) => store.put('a/key', ''))
  t.strictSame([await leases(), await admin.count('')], [0, 2], 'overwrites without a TTL')

  await client.namespace('a/').put('key', '', ttl)
  await admin.put('rider', '', { lease: (await admin.get('a/key'))!.lease })
  await client.namespace('a/').put('key', '', ttl)
  t.strictSame([await leases(), (await admin.get('rider'))?.key], [2, 'rider'], 'a lease with another key stays')
  refuse(own, 'RESOURCE_EXHAUSTED', 'etcdserver: mvcc: database space exceeded', 'Put')
  await rejects(t, client.put('full', '', ttl), { code: 'RESOURCE_EXHAUSTED' })
  t.equal(await leases(), 3, 'a put that may be applied keeps its lease')
  heal(own)
  await client.put('a/key', '')
  await client.close()
  t.equal(await leases(), 2, 'a close waits for the revocation')
})

scene('an overwrite takes three calls, and four after a write of another client', async (t, stage) => {
  const { timeline, admin } = stage
  const own = stage.program()
  const callsOf = async (keys: readonly string[]): Promise<Record<string, number>> => {
    const calls: Record<string, number> = {}
    own.before = (method) => void (calls[method] = (calls[method] ?? 0) + 1)
    for (const key of keys) await own.client.put(key, '', { ttl: 3600 })
    await timeline.sleep(200)
    return calls
  }
  t.strictSame(await callsOf(['a', 'b']), { LeaseGrant: 2, Put: 2 })
  t.strictSame(await callsOf([...'ab'.repeat(10)]), { LeaseGrant: 20, Put: 20, LeaseRevoke: 20 })
  await admin.put('other', '')
  t.strictSame(await callsOf([...'ab'.repeat(10)]), { LeaseGrant: 20, Put: 20, LeaseTimeToLive: 2, LeaseRevoke: 20 })
  t.strictSame([(await admin.leases()).length, await admin.count('')], [2, 3])
})

scene('an overwrite without a TTL keeps a lease that another client has given a key', async (t, stage) => {
  const { admin, timeline } = stage
  const { client } = stage.program()
  await client.put('key', '', { ttl: 3600 })
  await admin.put('rider', '', { lease: (await admin.get('key'))!.lease })
  await client.put('key', '')
  await timeline.sleep(200)
  t.equal(await admin.count('rider'), 1)
})

scene('among concurrent overwrites, exactly the leases with keys stay', async (t, { timeline, admin, program }) => {
  const { client } = program()
  for (const seed of seedsToRun(3)) {
    const random = seededRandom(seed)
    let riders = 0
    const overwrite = async (key: string): Promise<void> => {
      for (let i = 0; i < 25; i++) {
        await client.put(key, '', { ttl: 3600 })
        if (!random.chance(15)) continue
        const { lease } = (await admin.get(key))!
        await random.pick([admin, admin, client]).put(`${seed}/rider/${riders++}`, '', { lease })
      }
    }
    await Promise.all(Array.from({ length: 1 + random.below(3) }, (_, i) => overwrite(`${seed}/key/${i}`)))
    await timeline.sleep(200)
    t.equal(await admin.count(`${seed}/rider/`), riders, `no key has vanished, seed ${seed}`)
    const used = new Set((await admin.getAll('')).map(({ lease }) => lease))
    t.strictSame(new Set(await admin.leases()), used, 'no lease has leaked')
  }
})

scene('a revocation is given up after 2 s, since it keeps the program alive', async (t, { timeline, program }) => {
  const own = program()
  await own.client.put('key', '', { ttl: 3600 })
  const attemptsMs: number[] = []
  own.before = (method) => {
    if (method !== 'LeaseTimeToLive') return
    attemptsMs.push(timeline.nowMs)
    throw new EtcdError('UNAVAILABLE', 'no route')
  }
  await own.client.put('key', '')
  await timeline.sleep(20_000)
  t.ok(attemptsMs.at(-1)! - attemptsMs[0]! <= 2000, String(attemptsMs))
})

scene('the lease of a put is kept once its client gives it to another write', async (t, stage) => {
  const { client } = stage.program()
  const writes = [
    (key: string, lease: bigint) => client.put(key, '', { lease }),
    (key: string, lease: bigint) => client.txn({ then: [{ put: key, value: '', lease }] }),
    (key: string, lease: bigint) => client.txn({ if: [{ key, exists: true }], else: [{ put: key, value: '', lease }] }),
  ]
  for (let i = 0; i < 30; i++) {
    await client.put('token', 'old', { ttl: 600 })
    const { previous } = await client.put('token', 'new', { ttl: 600, previous: true })
    await writes[i % writes.length]!(`former/${i}`, previous!.lease)
  }
  await stage.timeline.sleep(200)
  t.equal(await client.count('former/'), 30)
})

scene('a put that its signal cuts short keeps its lease, whatever the reason', async (t, stage) => {
  const own = stage.program()
  const lost = new AbortController()
  own.before = (method) => {
    // The reason of a lost lock's signal has the code of a refusal.
    if (method === 'Put') stage.timeline.after(0, () => lost.abort(new EtcdError('NOT_FOUND', 'job/1 is gone')))
    if (method === 'LeaseTimeToLive') t.fail('the put may still be applied')
  }
  await rejects(t, own.client.put('key', '', { ttl: 600, signal: lost.signal }), { code: 'NOT_FOUND' })
  await stage.timeline.sleep(200)
  t.equal((await stage.admin.leases()).length, 1)
})

scene('a client forgets the leases of its oldest puts', async (t, { timeline, admin, program }) => {
  const { client } = program()
  const keys = Array.from({ length: 9 }, (_, i) => String(i).repeat(1_000_000))
  for (const key of [...keys, keys[8]!, keys[1]!]) await client.put(key, '', { ttl: 3600 })
  await timeline.sleep(200)
  t.equal((await admin.leases()).length, 9)
  await client.put(keys[0]!, '', { ttl: 3600 })
  await timeline.sleep(200)
  t.equal((await admin.leases()).length, 10)
})

scene('every leader that is observed has a JSON form', async (t, { admin }) => {
  const leadership = await admin.elect('job', 'starting')
  const leaders = admin.observe('job')
  await leaders.next()
  const [{ value }] = await Promise.all([leaders.next(), leadership.proclaim('ready')])
  matches(t, JSON.parse(JSON.stringify(value)), { value: 'ready', lease: /^-?\d+$/ })
  t.strictSame(Object.keys(JSON.parse(JSON.stringify(leadership)) as object), ['key', 'revision', 'signal'])
})
