// One client holds many locks and watches at a server that allows few streams.
import type { Test } from 'tap'
import { connect, startEtcd } from '#src/index.ts'
import { HANG_MS } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const CALLERS = 5

export const holdsMany = async (t: Test, count: number): Promise<void> => {
  const workbench = new Workbench(t)
  const etcd = workbench.own(await startEtcd({ maxConcurrentStreams: 2 * CALLERS }))
  const client = workbench.own(await connect({ endpoints: etcd.endpoint, timeoutMs: HANG_MS }))
  const each = async <T>(run: (i: number) => Promise<T>): Promise<T[]> => {
    const results: T[] = []
    let next = 0
    const caller = async (): Promise<void> => {
      for (let i = next++; i < count; i = next++) results[i] = await run(i)
    }
    await Promise.all(Array.from({ length: CALLERS }, caller))
    return results
  }
  const lease = await client.lease(3600)
  const locks = await each((i) => client.lock(`locks/${i}`, { lease }))
  const watches = locks.map(({ key }) => client.watch(key))
  await each((i) => watches[i]!.ready)
  await lease.renew()
  t.equal(locks.filter(({ signal }) => !signal.aborted).length, count, 'all locks are held')

  await client.deletePrefix('locks/')
  const keys = await each(async (i) => (await watches[i]!.next()).value?.key)
  t.equal(locks.filter(({ key }, i) => key === keys[i]).length, count, 'each watch gets its own event')
  const reasons = await each((i) => locks[i]!.ended())
  t.equal(reasons.filter((reason) => /is gone/.test(String(reason))).length, count, 'each lock notices its loss')
}
