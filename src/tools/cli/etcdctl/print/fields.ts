// `-w fields`: one line `"Name" : value` for each field.

import { hexId } from '../../../../base/index.ts'
import { authpb, decodeKeyValue, etcdserverpb as pb } from '../../../../proto/index.ts'
import { quoteBytes } from '../go-text.ts'
import {
  type HasResponseHeader,
  type Lines,
  type PrintOptions,
  type Printer,
  eventsOf,
  leaseText,
  enumValueName,
  eventTypeText,
} from './result.ts'

type Value = string | number | bigint | boolean

const field = (name: string, value: Value): string => `"${name}" : ${value}`
const fieldsOf = (values: Readonly<Record<string, Value>>, prefix = ''): string[] =>
  Object.entries(values).map(([name, value]) => field(prefix + name, value))

const memberId = (id: bigint, { isHex }: PrintOptions): Value => (isHex ? hexId(id) : id)
const leaseId = (id: bigint, { isHex }: PrintOptions): Value => (isHex ? leaseText(id) : id)

const head = ({ header = new pb.ResponseHeader() }: HasResponseHeader, options: PrintOptions): string[] =>
  fieldsOf({
    ClusterID: memberId(header.clusterId, options),
    MemberID: memberId(header.memberId, options),
    ...(header.revision > 0 && { Revision: header.revision }),
    RaftTerm: header.raftTerm,
  })

function pair(encoded: Uint8Array | undefined, options: PrintOptions, prefix = ''): string[] {
  if (encoded === undefined) return []
  const { key, createRevision, modRevision, version, value, lease } = decodeKeyValue(encoded)
  const revisions = { CreateRevision: createRevision, ModRevision: modRevision, Version: version }
  return fieldsOf(
    { Key: quoteBytes(key), ...revisions, Value: quoteBytes(value), Lease: leaseId(lease, options) },
    prefix,
  )
}

function* got(response: pb.RangeResponse, options: PrintOptions): Lines {
  yield* head(response, options)
  for (const kv of response.kvs) yield* pair(kv, options)
  yield* fieldsOf({ More: response.more, Count: response.count })
}

const put = (response: pb.PutResponse, options: PrintOptions): string[] => [
  ...head(response, options),
  ...pair(response.prevKv, options, 'Prev'),
]

function* deleted(response: pb.DeleteRangeResponse, options: PrintOptions): Lines {
  yield* [...head(response, options), field('Deleted', response.deleted)]
  for (const kv of response.prevKvs) yield* pair(kv, options, 'Prev')
}

const lease = ({ response }: { response: pb.LeaseKeepAliveResponse }, options: PrintOptions): string[] => [
  ...head(response, options),
  ...fieldsOf({ ID: leaseId(response.id, options), TTL: response.ttl }),
]

export const fields: Printer = {
  get: ({ response }, options) => got(response, options),
  put: ({ response }, options) => put(response, options),
  del: ({ response }, options) => deleted(response, options),
  *txn({ response }, options) {
    yield* [...head(response, options), field('Succeeded', response.succeeded)]
    for (const { responseRange, responsePut, responseDeleteRange } of response.responses) {
      if (responseRange) yield* got(responseRange, options)
      if (responsePut) yield* put(responsePut, options)
      if (responseDeleteRange) yield* deleted(responseDeleteRange, options)
    }
  },
  *watch({ response }, options) {
    yield* head(response, options)
    for (const event of eventsOf(response))
      yield* [field('Type', eventTypeText(event)), ...pair(event.prevKv, options, 'Prev'), ...pair(event.kv, options)]
  },
  grant: lease,
  keepAlive: lease,
  timeToLive: ({ response }, options) => [
    ...lease({ response }, options),
    field('GrantedTTL', response.grantedTtl),
    ...response.keys.map((key) => field('Key', quoteBytes(key))),
  ],
  leases: ({ response }, options) => [
    ...head(response, options),
    ...response.leases.map(({ id }) => field('ID', leaseId(id, options))),
  ],
  members: ({ response }, options) => [
    ...head(response, options),
    ...response.members.flatMap(({ id, name, peerUrls, clientUrls, isLearner }) => [
      ...fieldsOf({ ID: memberId(id, options), Name: quoteBytes(name) }),
      ...peerUrls.map((url) => field('PeerURL', quoteBytes(url))),
      ...clientUrls.map((url) => field('ClientURL', quoteBytes(url))),
      field('IsLearner', isLearner),
      '',
    ]),
  ],
  alarms: ({ response }, options) => [
    ...head(response, options),
    ...response.alarms.flatMap((one) => [
      ...fieldsOf({ MemberID: memberId(one.memberId, options), AlarmType: enumValueName(pb.AlarmType, one.alarm) }),
      '',
    ]),
  ],
  role: ({ response }, options) => [
    ...head(response, options),
    ...response.perm.flatMap(({ permType, key, rangeEnd }) =>
      fieldsOf({
        PermType: ` ${enumValueName(authpb.PermissionType, permType)}`,
        Key: quoteBytes(key),
        RangeEnd: quoteBytes(rangeEnd),
      }),
    ),
  ],
  roles: ({ response }, options) => [
    ...head(response, options),
    ['"Roles" :', ...response.roles.map(quoteBytes)].join(' '),
  ],
  change: ({ response }, options) => head(response, options),
  revoke: ({ response }, options) => head(response, options),
  health: (items) =>
    items.flatMap(({ endpoint, took, error }) => [
      ...fieldsOf({ Endpoint: quoteBytes(endpoint), Health: error === '', Took: took, Error: error }),
      '',
    ]),
  status: (items, options) =>
    items.flatMap(({ endpoint, response }) => [
      ...head(response, options),
      ...fieldsOf({
        Version: quoteBytes(response.version),
        StorageVersion: quoteBytes(response.storageVersion),
        DBSize: response.dbSize,
        DBSizeInUse: response.dbSizeInUse,
        DBSizeQuota: response.dbSizeQuota,
        Leader: response.leader,
        IsLearner: response.isLearner,
        RaftIndex: response.raftIndex,
        RaftAppliedIndex: response.raftAppliedIndex,
        Errors: `[${response.errors.join(' ')}]`,
        Endpoint: quoteBytes(endpoint),
        DowngradeTargetVersion: quoteBytes(response.downgradeInfo?.targetVersion ?? ''),
        DowngradeEnabled: response.downgradeInfo?.enabled ?? false,
      }),
      '',
    ]),
  hashes: (items, options) =>
    items.flatMap(({ endpoint, response }) => [
      ...head(response, options),
      ...fieldsOf({ Endpoint: quoteBytes(endpoint), Hash: response.hash, HashRevision: response.hashRevision }),
      '',
    ]),
}
