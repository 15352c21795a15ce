// Opens the data of a pair with a witness that 0.11.0 has written: both directories with their tickets, and the bucket.
//
// The release's pair wrote 20 keys while it was protected. Then m2 was killed, m1 claimed the witness and wrote 10 keys
// alone, and was killed too. The peer URLs are relative sockets, so that the sample needs no fixed ports.
//
// Needs: moto_server
import { readFileSync, readdirSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.ts'
import { type ClusterMember, STEADY_LEADER } from '../../support/cluster.ts'
import { Ledger } from '../../support/ledger.ts'
import { BUCKET, ObjectStorage } from '../../support/object-storage.ts'
import { missing, repositoryRoot } from '../../support/repository.ts'
import { HANG_MS } from '../../support/wait.ts'
import { WITNESS_FLAG, waitForWitness, waitProtected } from '../../support/witness.ts'
import { Workbench } from '../../support/workbench.ts'
import { unpack } from './samples.ts'

/** The release's last response to HashKV. */
const STORED = { hash_revision: '31', hash: 32174438 }

t.test('a pair of 4f8bb63 opens whole, and is protected again', { skip: missing('tar') }, async (t) => {
  const workbench = new Workbench(t)
  const directory = workbench.directory()
  unpack('pair-4f8bb63.tar.br', directory)
  const storage = await ObjectStorage.start(workbench)
  for (const name of readdirSync(join(directory, 'bucket'))) {
    const body = readFileSync(join(directory, 'bucket', name))
    const headers = { 'content-type': 'application/octet-stream' }
    t.ok((await fetch(`${storage.url}/${BUCKET}/pair/${name}`, { method: 'PUT', headers, body })).ok, name)
  }
  const env = storage.environment(directory)
  const cluster = await workbench.makeCluster({ kind: 'quorate', size: 2, flags: STEADY_LEADER, env })
  for (const member of cluster.members) {
    renameSync(join(directory, member.name), member.dataDir)
    const url = `unix://${member.name}:2380`
    const extra = [WITNESS_FLAG, `--listen-peer-urls=${url}`, `--initial-advertise-peer-urls=${url}`]
    member.useFlags({ initialCluster: 'm1=unix://m1:2380,m2=unix://m2:2380', extra })
  }
  process.chdir(directory)
  t.teardown(() => process.chdir(repositoryRoot))
  const [holder, behind] = cluster.members as [ClusterMember, ClusterMember]
  const storedHash = ({ client }: ClusterMember) =>
    client.call('Maintenance/HashKV', { revision: STORED.hash_revision })
  const ledger = new Ledger({ timeoutMs: HANG_MS })

  await holder.start()
  await ledger.write(holder, 3)
  matches(t, await storedHash(holder), STORED, 'the holder serves alone, by its stored ticket and the stored record')

  await behind.start()
  await waitProtected(cluster.members)
  await holder.kill()
  await waitForWitness(behind, ({ state }) => state === 'alone')
  await ledger.write(behind, 3)
  matches(t, await storedHash(behind), STORED, 'its partner has caught up, and now serves alone')
  t.same(await ledger.lostOn(behind), [])
})
