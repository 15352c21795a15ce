// Writes with etcd's own etcdctl while an operator works on the cluster.
import type { Test } from 'tap'
import { etcdctl } from '../../support/etcdctl.ts'
import { delay } from '../../support/wait.ts'

/** etcdctl's defaults, within which each write must succeed. */
const TIMEOUTS = ['--dial-timeout=2s', '--command-timeout=5s']

let runs = 0

/** Asserts that no write fails during `work`, although none is repeated, and that all are there afterwards. */
export async function underWrites(
  t: Test,
  endpoints: string,
  flags: readonly string[],
  work: () => Promise<unknown>,
): Promise<void> {
  const prefix = `writes/${runs++}/`
  const ended = new AbortController()
  const failures: string[] = []
  let [count, slowestMs] = [0, 0]
  const write = async (): Promise<void> => {
    for (; !ended.signal.aborted; await delay(100)) {
      const beganMs = performance.now()
      const { code, stderr } = await etcdctl(endpoints, [...TIMEOUTS, ...flags, 'put', `${prefix}${count++}`, 'v'])
      slowestMs = Math.max(slowestMs, performance.now() - beganMs)
      if (code !== 0) failures.push(stderr)
    }
  }
  await Promise.all([write(), work().finally(() => ended.abort())])
  t.same(failures, [], 'no write fails')
  const { stdout } = await etcdctl(endpoints, [...flags, 'get', prefix, '--prefix', '--print-value-only'])
  t.equal(stdout, 'v\n'.repeat(count), 'every write is there')
  t.comment(`note: ${count} writes, the slowest took ${Math.round(slowestMs)} ms`)
}
