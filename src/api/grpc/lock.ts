// v3lockpb.Lock: a lock is a queue of keys (lock-queue.ts), and the owner of the oldest key holds it.

import { type Caller, type Service, type UnaryCall, unaryMethod } from '../../env/index.ts'
import { CallFailed } from '../invoker/index.ts'
import { errors, messageOf, v3lockpb } from '../../proto/index.ts'
import { InProcessClient, respondWith } from './in-process-client.ts'
import { LockContender, type LockQueueOptions } from './lock-queue.ts'

const { LockResponse, LockService, UnlockResponse } = v3lockpb
const { methods } = LockService

export function lockService(options: LockQueueOptions): Service {
  return {
    name: LockService.name,
    methods: [
      unaryMethod({
        ...methods.lock,
        endless: true,
        handle: (request, call, caller) => respondWith(call, (signal) => lock(options, request, call, caller, signal)),
      }),
      unaryMethod({
        ...methods.unlock,
        handle: ({ key }, call) =>
          respondWith(call, async () => {
            const { header } = await new InProcessClient(options.channel, call).delete(key)
            return messageOf(UnlockResponse, { header })
          }),
      }),
    ],
  }
}

async function lock(
  options: LockQueueOptions,
  { name, lease }: v3lockpb.LockRequest,
  call: UnaryCall<v3lockpb.LockResponse>,
  caller: Caller,
  signal: AbortSignal,
): Promise<v3lockpb.LockResponse> {
  const queued = await new LockContender(options, call, caller, name, signal).acquire(lease)
  if (queued === undefined) throw new CallFailed(errors.sessionExpired)
  return messageOf(LockResponse, { key: queued.key, header: queued.acquiredHeader })
}
