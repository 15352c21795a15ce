import t from 'tap'
import type { LeaseId } from '../../base/index.js'
import { HandClock } from '#support/env.js'
import { KeepAlives } from './keep-alives.js'
import type { Upstream } from './upstream.js'

/** Renews on one call for each list of ids. The member's TTL counts its renewals. */
async function renew(calls: readonly (readonly number[])[]): Promise<string[][]> {
  async function* stream(
    _service: unknown,
    _method: unknown,
    first: object,
    _origin: unknown,
    onOpen: (send: (request: object) => void) => void,
  ) {
    const requests = [first]
    onOpen((request) => requests.push(request))
    for (const [i, request] of requests.entries()) yield { ...request, ttl: i }
  }
  const keepAlives = new KeepAlives({ stream } as unknown as Upstream, new HandClock())
  const responsesTo = (ids: readonly number[]) =>
    new Promise<string[]>((resolve, fail) => {
      const got: string[] = []
      const call = { metadata: new Map<string, string>(), peer: '', deadlineMs: undefined, bufferedBytes: 0, fail }
      const handler = keepAlives.open({
        ...call,
        send: ({ id, ttl }) => got.push(`${id}:${ttl}`) > 0,
        end: () => resolve(got),
      })
      for (const id of ids) handler.onMessage({ id: BigInt(id) as LeaseId })
      handler.onHalfClose()
    })
  return Promise.all(calls.map(responsesTo))
}

t.test('requests behind a renewal under way share the next one, and get their responses in order', async (t) => {
  t.same(await renew([[7], [7, 8], [7, 7]]), [['7:0'], ['7:2', '8:1'], ['7:2', '7:2']])
})

t.test('renews more leases than the limit of renewals in flight', async (t) => {
  const ids = Array.from({ length: 3000 }, (_, i) => i)
  for (const got of await renew([ids, ids])) t.equal(got.map((text) => parseInt(text)).join(), ids.join())
})
