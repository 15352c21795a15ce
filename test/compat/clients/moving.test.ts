// Programs that still use npm `etcd3` and those that have moved to our client, side by side (docs/node/from-etcd3.md).
import { Etcd3 } from 'etcd3'
import t from 'tap'
import { startEtcd } from '#src/index.ts'
import { waitFor } from '../../support/wait.ts'

t.test('candidates of both client libraries take part in one election', async (t) => {
  const etcd = await startEtcd()
  const before = new Etcd3({ hosts: etcd.endpoint })
  const moved = etcd.client.namespace('election/')
  const first = await before.election('boss').campaign('old').wait()
  t.equal((await moved.leader('boss'))?.value, 'old')
  const waiting = moved.elect('boss', 'new')
  await waitFor('2 keys in the queue', async () => (await moved.count('boss/')) >= 2)
  t.equal(await before.election('boss').leader(), 'old')
  await first.resign()
  const second = await waiting
  t.equal(await before.election('boss').leader(), 'new')
  await second.resign()
  before.close()
  await etcd.close()
})
