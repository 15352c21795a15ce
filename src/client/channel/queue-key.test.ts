import t from 'tap'
import { HandClock } from '#support/env.ts'
import { etcdserverpb } from '../../proto/index.ts'
import type { Lease } from '../api.ts'
import { type LockQueueKey, LockQueueKeys } from './queue-key.ts'

const REMEMBERED = 100_000

t.test('remembers the newest revisions that late deletions may name, up to a limit', async (t) => {
  const { signal } = new AbortController()
  const lease = { signal } as Lease
  // A response without a header is that of a store which has reached none of the revisions.
  const keys = new LockQueueKeys({
    clock: new HandClock(),
    closed: signal,
    pause: () => Promise.resolve(),
    unary: () => Promise.resolve(new etcdserverpb.TxnResponse() as never),
  })
  const reserve = (name: string): Promise<LockQueueKey> => keys.reserve(Buffer.from('lock/'), name, lease, signal)
  for (let revision = 1; revision <= REMEMBERED + 1; revision++) {
    const key = await reserve('lost')
    key.created(revision)
    await key.withdraw()
  }
  t.equal((await reserve('a')).created(1), true, 'the oldest is forgotten')
  t.equal((await reserve('b')).created(2), false)
  t.equal((await reserve('c')).created(REMEMBERED + 1), false)
})
