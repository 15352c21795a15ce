// Determines the oldest version of etcd that can start with a database. etcd refuses a cluster version above its own,
// and from 3.6 on also such a storage version. Versions are `major.minor.0`.

import { EMPTY_BYTES, isLowerVersion } from '../../base/index.ts'
import type { Bucket, RowSource } from '../../env/index.ts'
import type { EtcdDatabase } from '../../storage/index.ts'

/** Older versions of etcd ignore the storage version. */
const FIRST_WITH_STORAGE_VERSION = '3.6.0'

export async function versionOfFile(database: EtcdDatabase): Promise<string | undefined> {
  return oldestEtcd((await database.cluster()).clusterVersion, (await database.meta()).storageVersion)
}

export async function versionOfRows(rows: RowSource): Promise<string | undefined> {
  return oldestEtcd(await textOf(rows, 'cluster', 'clusterVersion'), await textOf(rows, 'meta', 'storageVersion'))
}

function oldestEtcd(cluster: string | undefined, storage: string | undefined): string | undefined {
  if (cluster === undefined || storage === undefined) return cluster
  return !isLowerVersion(cluster, FIRST_WITH_STORAGE_VERSION) && isLowerVersion(cluster, storage) ? storage : cluster
}

async function textOf(rows: RowSource, bucket: Bucket, name: string): Promise<string | undefined> {
  for await (const slice of rows.scan(bucket, EMPTY_BYTES, undefined)) {
    const row = slice.find(({ key }) => Buffer.from(name).equals(key))
    if (row !== undefined) return Buffer.from(row.value).toString()
  }
  return undefined
}
