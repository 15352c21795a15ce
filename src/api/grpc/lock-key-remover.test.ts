import t from 'tap'
import { HandClock } from '#support/env.ts'
import type { LocalChannel } from '../invoker/index.ts'
import { lockQueueRange } from './queue-requests.ts'
import { LockKeyRemover } from './lock-key-remover.ts'

t.test('every key is removed, however many waiters leave at once', async (t) => {
  let removals = 0
  const channel = { unary: async () => removals++ }
  const keyRemover = new LockKeyRemover(channel as unknown as LocalChannel, new HandClock())
  const key = Buffer.from('a')
  const left = { queue: lockQueueRange(key), key, createRevision: 2, modRevision: 2, reuse: 'never' } as const
  await Promise.all(Array.from({ length: 11_000 }, () => keyRemover.withdraw(left)))
  t.equal(removals, 11_000)
})
