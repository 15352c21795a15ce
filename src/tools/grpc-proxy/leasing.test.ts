import t from 'tap'
import { silentLogger } from '../../env/index.ts'
import { encodeLosslessText, etcdserverpb, messageOf } from '../../proto/index.ts'
import { until } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { LeasedKeyCache } from './leasing.ts'
import type { Upstream } from './upstream.ts'
import type { WatchCoalescer } from './watch-coalescer.ts'
import type { ProxyWatcher } from './watcher.ts'

/** Fires no timer, as in a process that was stopped. */
class LateClock extends HandClock {
  lateMs = 0

  override monotonicMs(): number {
    return this.lateMs
  }
}

/** Claims one key. The member never confirms the deletion of a claim. */
async function claimed() {
  const state = { isDeleting: false, watcher: undefined as ProxyWatcher | undefined }
  const unary = async (_service: unknown, _method: unknown, { success }: Partial<etcdserverpb.TxnRequest>) => {
    if (success === undefined) return { id: 7n }
    state.isDeleting = success[0]!.requestDeleteRange !== undefined
    if (state.isDeleting) return new Promise(() => undefined)
    return { header: { revision: 2 }, succeeded: true, responses: [{ responseRange: { kvs: [] } }] }
  }
  const clock = new LateClock()
  const { signal } = new AbortController()
  const feeds = { add: (watcher: ProxyWatcher) => (state.watcher = watcher), remove: () => undefined }
  const parts = { upstream: { unary } as unknown as Upstream, clock, logger: silentLogger, closed: signal }
  const leasing = new LeasedKeyCache(parts, feeds as unknown as WatchCoalescer, encodeLosslessText('claims/'))
  const request = messageOf(etcdserverpb.RangeRequest, { key: encodeLosslessText('a') })
  const read = () => leasing.read(request, { headers: {}, signal })
  void leasing.run()
  await until(() => (void read(), state.watcher !== undefined))
  return { state, clock, read }
}

t.test('a value is forgotten before its claim is deleted', async (t) => {
  const { state, read } = await claimed()
  t.ok(await read())
  const { watcher } = state
  watcher!.stream.onEvents(watcher!, [], 3)
  await until(() => state.isDeleting)
  t.equal(await read(), undefined)
})

t.test('a value is not served once its lease may have expired', async (t) => {
  const { clock, read } = await claimed()
  clock.lateMs = 59_999
  t.ok(await read())
  clock.lateMs = 60_000
  t.equal(await read(), undefined)
})
