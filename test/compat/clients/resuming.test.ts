// npm's etcd3 resumes after the header of `created`, whereas our client reads the current revision from it.
import { Etcd3 } from 'etcd3'
import t from 'tap'
import { Caller, PATIENT } from '../../integration/proxy/support.ts'
import type { WatchResponse } from '../../support/messages.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { testResuming } from './resuming.ts'

testResuming(t, (workbench, hosts) => {
  const seen: string[] = []
  const watcher = workbench.own(new Etcd3({ hosts })).watch().prefix('job/').startRevision('2').watcher()
  workbench.own({ close: () => watcher.cancel() })
  watcher.on('connected', () => seen.push('created')).on('put', ({ key }) => seen.push(String(key)))
  return () => seen
})

t.test('a watcher of a quiet key soon resumes from the current revision, beyond a compaction', async (t) => {
  const workbench = new Workbench(t)
  const { endpoint } = await workbench.start('quorate')
  const writer = workbench.own(new Caller(endpoint))
  await writer.put('other', '1')
  const revision = await writer.put('other', '2')
  const client = workbench.own(new Etcd3({ hosts: endpoint }))
  const watcher = await client.watch().key('quiet').startRevision('2').create()
  workbench.own({ close: () => watcher.cancel() })
  await waitFor('the notification', () => Number(watcher.lastRevision()) > 2, PATIENT)
  t.equal(Number(watcher.lastRevision()), revision + 1)
})

t.test('a client on the same gRPC library that requires a leader, like ours, gets the current revision', async (t) => {
  const workbench = new Workbench(t)
  const client = workbench.own(new Caller((await workbench.start('quorate')).endpoint))
  const revision = await client.put('k', 'v')
  const stream = client.stream<WatchResponse>('Watch/Watch', { metadata: { hasleader: 'true' } })
  stream.send({ create_request: { key: Buffer.from('k'), start_revision: 1, progress_notify: true } })
  t.equal(Number((await stream.next())!.header.revision), revision)
  stream.cancel()
})
