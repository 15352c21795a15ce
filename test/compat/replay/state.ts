// The state that a log leads to, as lines of text: every row of the database by bucket and key, and the hashes that
// clients ask for.
import type { BackendSlice, Bucket } from '#src/env/index.ts'
import { authpb, etcdserverpb, leasepb, mvccpb } from '#src/proto/index.ts'
import { show } from '../../support/show.ts'

/** Lines by name; the names are the same on all servers. `ended` alone when the server did not survive the log. */
export type State = ReadonlyMap<string, string>

export const ENDED = 'ended'

/** Returns the rows of a bucket in etcd's form. */
export type RowsOf = (bucket: Bucket) => AsyncIterable<BackendSlice>

const BUCKETS: readonly Bucket[] = [
  'key',
  'lease',
  'alarm',
  'auth',
  'authUsers',
  'authRoles',
  'members',
  'members_removed',
  'cluster',
  'meta',
]

/** Rows of `meta` that follow from the log. The others depend on when the database was written. */
const META = ['confState', 'scheduledCompactRev', 'finishedCompactRev']

/** etcd writes this row when it creates the database, quorate with the first user or role. */
const FIRST_REVISION = "auth 'authRevision'"

const OPENING_BRACE = 0x7b

const DIFFERENCES_SHOWN_MAX = 6

export const readState = async (rowsOf: RowsOf): Promise<Map<string, string>> => {
  const state = new Map<string, string>()
  for (const bucket of BUCKETS) {
    for await (const slice of rowsOf(bucket)) {
      for (const { key, value } of slice) {
        const name = `${bucket} ${nameOf(bucket, key)}`
        if (bucket === 'meta' && !META.includes(text(key))) continue
        if (name !== FIRST_REVISION || Buffer.from(value).readBigUInt64BE() > 1n)
          state.set(name, valueOf(bucket, value))
      }
    }
  }
  return state
}

/** Compares what each of two servers made of a log. Returns undefined when it is the same. */
export const differenceOf = (one: State, other: State): string[] | undefined => {
  const ends = [one, other].map((state) => state.get(ENDED) ?? 'goes on')
  if (one.has(ENDED) || other.has(ENDED)) return [`${ENDED}:`, ...ends]
  const names = new Set([...one.keys(), ...other.keys()])
  const lines = [...names]
    .filter((name) => one.get(name) !== other.get(name))
    .map((name) => `${name}:\n    ${one.get(name) ?? 'missing'}\n    ${other.get(name) ?? 'missing'}`)
  if (lines.length === 0) return undefined
  const more = lines.length - DIFFERENCES_SHOWN_MAX
  return more > 0 ? [...lines.slice(0, DIFFERENCES_SHOWN_MAX), `and ${more} more`] : lines
}

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')

const nameOf = (bucket: Bucket, key: Uint8Array): string => {
  const bytes = Buffer.from(key)
  if (bucket === 'key') {
    return `${bytes.readBigUInt64BE(0)}.${bytes.readBigUInt64BE(9)}${bytes.length > 17 ? ' deleted' : ''}`
  }
  if (bucket === 'lease') return String(bytes.readBigInt64BE(0))
  return bucket === 'alarm' ? show(etcdserverpb.AlarmMemberCodec.decode(bytes)) : show(bytes)
}

/** Messages are decoded, as releases encode fields without a value differently. */
const valueOf = (bucket: Bucket, value: Uint8Array): string => {
  if (bucket === 'key') return value.length === 0 ? 'none' : show(mvccpb.KeyValueCodec.decode(value))
  if (bucket === 'lease') return show(leasepb.LeaseCodec.decode(value))
  if (bucket === 'authUsers') return show(authpb.UserCodec.decode(value))
  // The order is that of a Go map.
  if (bucket === 'meta' && value[0] === OPENING_BRACE)
    return text(value)
      .split(/[[\],]/)
      .sort()
      .join(' ')
  if (bucket === 'authRoles') return show(authpb.RoleCodec.decode(value))
  return text(value).replace(/[^ -~]/g, (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`)
}
