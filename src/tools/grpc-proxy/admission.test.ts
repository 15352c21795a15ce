import t from 'tap'
import { closeSource, type MessageSource, type UnaryCall } from '../../env/index.js'
import { HandClock } from '#support/env.js'
import { errors } from '../../proto/index.js'
import { Admission } from './admission.js'
import { PROXY_LIMITS } from './limits.js'
import type { Encoded } from './relay.js'

const { admittedCalls, callBytes } = PROXY_LIMITS

t.test('a client that reads no responses gets no further ones, and delays no other client', async (t) => {
  const clock = new HandClock()
  const handle = new Admission(clock).guard<number>(
    (sizeBytes) => sizeBytes,
    (_, call) => call.respond(new Uint8Array(10_000)),
  )
  const unread: Encoded[] = []
  const failures: unknown[] = []
  const ask = (peer: string, sizeBytes = 1): (() => void) => {
    let cancel = (): void => undefined
    const call: UnaryCall<Encoded> = {
      peer,
      metadata: new Map<string, string>(),
      deadlineMs: undefined,
      canceled: false,
      respond: (response) => unread.push(response),
      fail: (status) => failures.push(status),
      onCancel: (listener) => (cancel = () => listener('canceled')),
    }
    handle(sizeBytes, call)
    return () => cancel()
  }
  for (let i = 0; i < 5000; i++) ask('slow')
  await clock.settle()
  t.equal(unread.length, 2 * admittedCalls)
  ask('other')
  t.equal(unread.length, 2 * admittedCalls + 1)

  const cancel = ask('slow', callBytes)
  ask('slow')
  cancel()
  ask('slow')
  t.same(failures, [errors.tooManyRequests])

  let read = 0
  while (unread.length > 0) {
    read += unread.length
    for (const response of unread.splice(0)) closeSource(response as MessageSource)
    await clock.settle()
  }
  t.equal(read, 5002)
})
