import t from 'tap'
import type { EtcdError } from '../api.ts'
import { etcdserverpb } from '../../proto/index.ts'
import { type Link, type LinkOptions, NotSent, etcdErrorFromCode } from '../link/link.ts'
import { ServerChannel } from './channel.ts'

const { KVService } = etcdserverpb
const UNAVAILABLE = 14

/** Servers that respond to each call with the next of `responses`, and to every probe. */
function setUp(...responses: (Error | 'ok')[][]) {
  const asked: string[] = []
  const links = responses.map((own, i): Link => {
    const unary = async (_service: unknown, _method: unknown, request: unknown, { headers }: LinkOptions) => {
      if (request instanceof etcdserverpb.MemberListRequest) return new etcdserverpb.MemberListResponse()
      asked.push(`${i}${headers['hasleader'] === 'true' ? '' : ' any'}`)
      const response = own.shift() ?? 'ok'
      if (response !== 'ok') throw response
      return new etcdserverpb.PutResponse()
    }
    return {
      endpoint: String(i),
      unary: unary as unknown as Link['unary'],
      stream: async function* () {
        yield* []
      },
      close: () => asked.push(`${i} closed`),
    }
  })
  let nowMs = 0
  const clock = {
    monotonicMs: () => nowMs,
    after: (ms: number, callback: () => void) => {
      let isOver = false
      // Responses come before any timer fires.
      setImmediate(() => {
        if (isOver) return
        nowMs += ms
        callback()
      })
      return { cancel: () => void (isOver = true) }
    },
  }
  const client = new ServerChannel({ links, clock, timeoutMs: 1000, stayAwake: () => () => undefined })
  const put = (options = {}) =>
    client.unary(KVService, KVService.methods.put, new etcdserverpb.PutRequest(), options).then(
      () => 'ok',
      (error: EtcdError) => `${error.code} ${error.message}`,
    )
  return { client, asked, put, now: () => nowMs }
}

const lost = (): Error => etcdErrorFromCode(UNAVAILABLE, 'connection dropped')

t.test('does not repeat a write that may have happened; the next call goes to the next server', async (t) => {
  const { asked, put } = setUp([lost()], [])
  t.equal(await put(), 'UNAVAILABLE connection dropped')
  t.equal(await put(), 'ok')
  t.same(asked, ['0', '1'])
})

t.test('repeats a write that cannot have happened, and calls that may happen twice', async (t) => {
  const first = setUp([new NotSent('refused')], [etcdErrorFromCode(UNAVAILABLE, 'etcdserver: no leader')])
  t.equal(await first.put(), 'ok')
  t.same(first.asked, ['0', '1', '0'])
  const second = setUp([lost()], [lost(), lost()])
  t.equal(await second.put({ repeatable: true, local: true }), 'ok')
  t.same(second.asked, ['0 any', '1 any', '0 any'])
})

t.test('leaves learners alone while others are there', async (t) => {
  const learner = (): Error => etcdErrorFromCode(9, 'etcdserver: rpc not supported for learner')
  const { asked, put } = setUp([learner()], [lost()], [])
  t.equal(await put(), 'UNAVAILABLE connection dropped', 'the write went on to the next server')
  t.equal(await put(), 'ok')
  t.same(asked, ['0', '1', '2'])
  t.match(await setUp([learner()]).put(), /^FAILED_PRECONDITION/)
})

t.test('does not repeat calls after other errors', async (t) => {
  const { asked, put } = setUp([etcdErrorFromCode(5, 'etcdserver: requested lease not found')], [])
  t.equal(await put({ repeatable: true }), 'NOT_FOUND etcdserver: requested lease not found')
  t.same(asked, ['0'])
})

t.test('stops the attempts at the deadline and when the client closes', async (t) => {
  const down = Array.from({ length: 100 }, () => new NotSent('refused'))
  const { client, asked, put, now } = setUp(down)
  t.equal(await put(), 'UNAVAILABLE refused')
  t.ok(now() <= 1000 && asked.length < 10, `${asked.length} attempts in ${now()} ms`)
  const closing = put()
  client.close()
  t.equal(await closing, 'CANCELLED the client is closed')
  t.equal(asked.at(-1), '0 closed')
})
