// Describes the content of a store in one text, read from the rows of a state or from a server.

import { KeyValueView, leasepb } from '#src/proto/index.ts'
import type { StoredState } from '#src/backup/snapshot/index.ts'
import type { GrpcClient } from '../../support/grpc-client.ts'
import type { RangeResponse } from '../../support/messages.ts'
import type { ModelKey } from './model.ts'

export interface PointInTime {
  readonly keys: ReadonlyMap<string, ModelKey>
  /** Leases with keys, and their granted TTLs in seconds. */
  readonly leases: ReadonlyMap<string, number>
}

export const stateText = ({ keys, leases }: PointInTime): string =>
  [
    ...[...keys]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, { value, create, mod, version, lease }]) => `${name}=${value} ${create} ${mod} ${version} ${lease}`),
    ...[...leases].sort(([a], [b]) => (a < b ? -1 : 1)).map(([id, ttl]) => `lease ${id} ${ttl}`),
  ].join('\n')

/** Reads rows like etcd: the last one of a key wins. */
export const readState = async ({
  buckets,
}: StoredState): Promise<PointInTime & { readonly leases: Map<string, number>; readonly idle: string[] }> => {
  const keys = new Map<string, ModelKey>()
  const view = new KeyValueView()
  for await (const rows of buckets.find(({ name }) => name === 'key')!.rows()) {
    for (const { key, value } of rows) {
      if (value.length === 0) continue
      view.load(value)
      const name = Buffer.from(view.keyBytes()).toString()
      if (key.length === 18) keys.delete(name)
      else {
        keys.set(name, {
          value: Buffer.from(view.valueBytes()).toString(),
          create: view.createRevision,
          mod: view.modRevision,
          version: view.version,
          lease: String(view.lease),
        })
      }
    }
  }
  const attached = new Set([...keys.values()].map(({ lease }) => lease))
  const leases = new Map<string, number>()
  const idle: string[] = []
  for await (const rows of buckets.find(({ name }) => name === 'lease')!.rows()) {
    for (const { value } of rows) {
      const { id, ttl } = leasepb.LeaseCodec.decode(value)
      if (attached.has(String(id))) leases.set(String(id), ttl)
      else idle.push(String(id))
    }
  }
  return { keys, leases, idle }
}

const EVERYTHING = { key: Buffer.from([0]), range_end: Buffer.from([0]) }

/** Reads the current state of a server. */
export const askState = async (client: GrpcClient): Promise<PointInTime> => {
  const { kvs } = await client.call<RangeResponse>('KV/Range', EVERYTHING)
  const keys = new Map(
    kvs.map((kv): [string, ModelKey] => [
      kv.key.toString(),
      {
        value: kv.value.toString(),
        create: Number(kv.create_revision),
        mod: Number(kv.mod_revision),
        version: Number(kv.version),
        lease: kv.lease,
      },
    ]),
  )
  const leases = new Map<string, number>()
  for (const { lease } of keys.values()) {
    if (lease === '0' || leases.has(lease)) continue
    const { grantedTTL } = await client.call<{ grantedTTL: string }>('Lease/LeaseTimeToLive', { ID: lease })
    leases.set(lease, Number(grantedTTL))
  }
  return { keys, leases }
}
