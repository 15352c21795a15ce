// Reads the state of a server, to compare two of them.
import type { GrpcClient } from '../../support/grpc-client.ts'
import type { HashKVResponse, RangeResponse } from '../../support/messages.ts'

/** Maximum number of hashed revisions, the newest ones. */
const HASHES_MAX = 1000
const EVERYTHING = { key: Buffer.from([0]), range_end: Buffer.from([0]) }

interface Leases {
  leases: { ID: string }[]
}
interface Lease {
  grantedTTL: string
  keys: Buffer[]
}
interface Members {
  members: { ID: string; name: string; peerURLs: string[]; isLearner: boolean }[]
}
interface Alarms {
  alarms: object[]
}

export interface Facts {
  readonly revision: string
  readonly keys: readonly string[]
  /** Hashes by revision; unreadable revisions have none. */
  readonly hashes: Readonly<Record<number, string>>
  readonly leases: readonly string[]
  readonly members: readonly string[]
  readonly alarms: readonly object[]
}

export const factsOf = async (client: GrpcClient): Promise<Facts> => {
  const range = await client.call<RangeResponse>('KV/Range', EVERYTHING)
  const last = Number(range.header.revision)
  const hashes: Record<number, string> = {}
  for (let revision = last; revision > Math.max(0, last - HASHES_MAX); revision--) {
    const answer = await client.attempt<HashKVResponse>('Maintenance/HashKV', { revision: String(revision) })
    // Compacted, like all earlier ones.
    if (!answer.ok) break
    hashes[revision] = `${answer.value.hash} from ${answer.value.compact_revision}`
  }
  const { leases } = await client.call<Leases>('Lease/LeaseLeases')
  const { members } = await client.call<Members>('Cluster/MemberList')
  return {
    revision: range.header.revision,
    keys: range.kvs.map((kv) => JSON.stringify(kv)),
    hashes,
    leases: await Promise.all(
      leases.map(async ({ ID }) => {
        const lease = await client.call<Lease>('Lease/LeaseTimeToLive', { ID, keys: true })
        return `${ID} ${lease.grantedTTL} ${lease.keys
          .map((key) => key.toString('hex'))
          .sort()
          .join()}`
      }),
    ).then((texts) => texts.sort()),
    members: members.map(({ ID, name, peerURLs, isLearner }) => `${ID} ${name} ${peerURLs.join()} ${isLearner}`).sort(),
    alarms: (await client.call<Alarms>('Maintenance/Alarm', { action: 0 })).alarms,
  }
}
