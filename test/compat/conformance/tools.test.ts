// etcdctl's larger tools, which use many parts at once. The result of `check perf` depends on the machine and takes a
// minute, so it is not tested here.
//
// Needs: etcd 3.7, etcdctl 3.7, etcdutl 3.7
import t from 'tap'

import { GrpcClient } from '../../support/grpc-client.ts'
import { EtcdctlSession, etcdctl } from '../../support/etcdctl.ts'
import type { RangeResponse } from '../../support/messages.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const ALL = { key: Buffer.from('\0'), range_end: Buffer.from('\0') }
const pairsOf = async (client: GrpcClient): Promise<string[]> =>
  (await client.call<RangeResponse>('KV/Range', ALL)).kvs.map(({ key, value }) => `${key}=${value}`)

t.test('make-mirror copies existing and new keys in both directions', async (t) => {
  const workbench = new Workbench(t)
  const { reference, subject } = await workbench.startBoth({ version: '3.7' })
  for (const [from, to] of [
    [subject, reference],
    [reference, subject],
  ] as const) {
    const [source, target] = [from, to].map(({ endpoint }) => workbench.own(new GrpcClient(endpoint))) as [
      GrpcClient,
      GrpcClient,
    ]
    await target.call('KV/DeleteRange', ALL)
    for (let i = 0; i < 50; i++)
      await source.call('KV/Put', { key: Buffer.from(`k${i}`), value: Buffer.from(from.kind) })
    const mirror = workbench.own(new EtcdctlSession(from.endpoint, ['make-mirror', to.endpoint], '3.7'))
    const isEqual = async (): Promise<boolean> =>
      JSON.stringify(await pairsOf(target)) === JSON.stringify(await pairsOf(source))
    await waitFor('the mirror', isEqual, { detail: () => mirror.stderr })
    await source.call('KV/Put', { key: Buffer.from('later'), value: Buffer.from('v') })
    await source.call('KV/DeleteRange', { key: Buffer.from('k7') })
    await waitFor('changes in the mirror', isEqual, { detail: () => mirror.stderr })
    t.equal((await pairsOf(target)).length, 50)
    await mirror.close()
  }
})

t.test('check datascale fills, measures and empties the store', async (t) => {
  const workbench = new Workbench(t)
  const { endpoint } = await workbench.start(undefined, { version: '3.7' })
  const args = ['check', 'datascale', '--load=s', '--auto-compact', '--auto-defrag']
  const { stdout, stderr, code } = await etcdctl(endpoint, args, { version: '3.7', timeoutMs: 4 * 60_000 })
  t.match(stdout, /PASS: Approximate system memory used/, stderr)
  t.equal(code, 0)
  t.same(await pairsOf(workbench.own(new GrpcClient(endpoint))), [])
})
