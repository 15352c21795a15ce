import t from 'tap'
import { type Given, errorOf, mustRun } from '#support/server/config.ts'

const VOLUME = '/bitnami/etcd/data'
const machine = (mounts: string[], files: string[] = []): Given => ({
  platform: { mountPoints: () => ['/', '/var/lib/etcd', ...mounts], exists: (path) => files.includes(path) },
})

t.test("without a data directory, the data goes into a volume at Bitnami's path", async (t) => {
  for (const mount of ['/bitnami', '/bitnami/etcd', VOLUME]) {
    t.equal(mustRun(machine([mount])).config.dataDir, VOLUME, mount)
    t.equal(mustRun({ ...machine([mount]), file: 'name: a' }).config.dataDir, VOLUME, 'with a configuration file')
  }
  for (const mounts of [[], ['/bitnami/kafka']]) t.equal(mustRun(machine(mounts)).config.dataDir, 'default.etcd')
})

t.test('data outside that volume refuses the start, until a directory is chosen', async (t) => {
  const both = machine(['/bitnami/etcd'], ['a.etcd/member'])
  t.match(errorOf({ ...both, env: { ETCD_NAME: 'a' } }), /the data is in a\.etcd .* outside the volume.*ETCD_DATA_DIR/)
  for (const dataDir of ['a.etcd', VOLUME])
    t.equal(mustRun({ ...both, env: { ETCD_NAME: 'a', ETCD_DATA_DIR: dataDir } }).config.dataDir, dataDir)
})
