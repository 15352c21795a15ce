// `lead`: when its work runs, when it runs again, and what a closing client does with it.
import type { Test } from 'tap'
import { EtcdError, type LeadOptions, type Leadership } from '#src/index.ts'
import { rejects } from '#support/match.ts'
import { waitFor } from '../../support/wait.ts'
import type { Subject } from './subjects.ts'

/** No stall of the machine ends a leadership. */
const ttl = 600

/** Adds its tests to `t`. A namespace stands for a program, since it closes on its own. */
export const leading = (t: Test, { client }: Subject): void => {
  const program = () => client.namespace('lead/')
  const queued = (count: number) => waitFor('candidates', async () => (await program().count('')) === count)

  t.test('work that ends by itself resigns, and passes on its result or error', async (t) => {
    const own = program()
    const work = async (leadership: Leadership) => {
      await own.txn({ if: [leadership], then: [] })
      return (await own.leader('job'))?.value
    }
    t.equal(await own.lead('job', work, { ttl, value: 'me' }), 'me')
    await rejects(
      t,
      own.lead('job', () => Promise.reject(new RangeError('bug')), { ttl }),
      { message: 'bug' },
    )
    const otherCondition = () => own.put('a', '', { if: { key: 'a', exists: true } })
    await rejects(t, own.lead('job', otherCondition, { ttl }), { code: 'FAILED_PRECONDITION' })
    await rejects(t, own.lead('job', 'value' as never), { name: 'TypeError' })
    await queued(0)
  })

  t.test('a value or a TTL that is too large is refused, not tried for ever', async (t) => {
    const lead = (options: LeadOptions) => program().lead('job', () => t.fail('the work runs'), options)
    await rejects(t, lead({ ttl, value: 'x'.repeat(3_000_000) }), { message: /larger than max|request is too large/ })
    await rejects(t, lead({ ttl: 1e12 }), { message: 'etcdserver: too large lease TTL' })
    await queued(0)
  })

  t.test('work that resigns by itself is not repeated', async (t) => {
    const own = program()
    let runs = 0
    t.equal(await own.lead('job', (leadership) => leadership.resign().then(() => ++runs), { ttl }), 1)
    const abortsAtOnce = (leadership: Leadership) => (void leadership.resign(), leadership.signal.aborted)
    t.equal(await own.lead('job', abortsAtOnce, { ttl }), true)
    const failing = async (leadership: Leadership) => {
      await leadership[Symbol.asyncDispose]()
      await own.put('a', '', { if: { key: 'a', exists: true } })
    }
    await rejects(t, own.lead('job', failing, { ttl }), { code: 'FAILED_PRECONDITION' })
  })

  t.test('deposed work that resigns on its way out runs again', async (t) => {
    const own = program()
    // Only a read shows the loss, as when the watch is late.
    t.capture(own, 'get', async () => undefined)
    let runs = 0
    const work = async (leadership: Leadership) => {
      if (++runs === 1) await own.put('a', '', { if: { key: 'a', exists: true } }).finally(() => leadership.resign())
      return runs
    }
    t.equal(await own.lead('job', work, { ttl }), 2)
  })

  t.test('a client that is closing takes no new work, whose lease it would revoke', async (t) => {
    const own = program()
    let end: (() => void) | undefined
    const led = own.lead('job', () => new Promise<void>((resolve) => (end = resolve)), { ttl })
    await waitFor('the work', () => end !== undefined)
    const closed = own.close({ revokeLeases: true, graceMs: 600_000 })
    for (const each of [own, own.namespace('inner/')])
      await rejects(
        t,
        each.lead('other', () => 'ran'),
        { code: 'CANCELLED', message: 'the client is closing' },
      )
    end!()
    await Promise.all([led, closed])
    await queued(0)
  })

  t.test(
    'work runs again after a lost leadership, a fenced write and an outage, but never twice at once',
    async (t) => {
      const own = program()
      const revisions: number[] = []
      const work = async (leadership: Leadership) => {
        const run = revisions.push(leadership.revision)
        if (run === 3) throw new EtcdError('UNAVAILABLE', 'outage')
        if (run === 4) return 'done'
        await own.delete(leadership.key)
        if (run === 2) await own.put('a', '', { if: leadership })
        await leadership.ended()
        t.equal(await own.leader('job'), undefined, 'no campaign while the work still runs')
        return 'interrupted'
      }
      t.equal(await own.lead('job', work, { ttl }), 'done')
      t.same(
        revisions,
        [...new Set(revisions)].sort((a, b) => a - b),
        'fencing revisions rise',
      )
      t.equal(revisions.length, 4)
      await queued(0)
    },
  )

  t.test('a close aborts the work, and resigns only when that has ended', async (t) => {
    const [first, second, third] = [program(), program(), program()]
    const seen: string[] = []
    const led = first.lead(
      'job',
      async (leadership) => {
        seen.push('first leads')
        await leadership.ended()
        // The client still takes calls, and the leadership still holds.
        await first.txn({ if: [leadership], then: [] }).then(({ ok }) => seen.push(`first cleans up: ${ok}`))
      },
      { ttl },
    )
    await waitFor('the leader', () => seen.length > 0)
    const gaveUp = new AbortController()
    const waiting = third.lead('job', () => seen.push('third leads'), { ttl, signal: gaveUp.signal })
    await queued(2)
    const next = second.lead('job', () => void seen.push('second leads'), { ttl })
    await queued(3)
    gaveUp.abort()
    t.equal(await waiting, undefined)
    await first.close({ graceMs: 600_000 })
    t.equal(await led, undefined)
    await next
    t.same(seen, ['first leads', 'first cleans up: true', 'second leads'])
    await rejects(
      t,
      first.lead('job', () => 'ran'),
      { code: 'CANCELLED' },
    )
    await queued(0)
  })

  t.test('work that outlasts the grace keeps its leadership, while locks are released', async (t) => {
    const own = program()
    await own.lock('lock', { ttl })
    let end: (() => void) | undefined
    const led = own.namespace('').lead('job', () => new Promise<void>((resolve) => (end = resolve)), { ttl })
    await waitFor('the work', () => end !== undefined)
    await own.close({ revokeLeases: true, graceMs: 10 })
    const left = await program().getPrefix('')
    t.same(
      left.map(({ key }) => key.split('/')[0]),
      ['job'],
    )
    end!()
    t.equal(await led, undefined)
    await client.revokeLease(left[0]!.lease)
  })
}
