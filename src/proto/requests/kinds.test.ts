import t from 'tap'
import { etcdserverpb } from '../index.ts'
import { requestKindOf } from './kinds.ts'

const { AlarmRequest, Compare, CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest } =
  etcdserverpb
const { PutRequest, RangeRequest, RequestOp, TxnRequest } = etcdserverpb

const make = <T extends object>(Record: new () => T, fields: Partial<T> = {}): T => Object.assign(new Record(), fields)
const key = Buffer.from('k')
const put = make(RequestOp, { requestPut: make(PutRequest, { key, lease: 7n as never }) })
const range = make(RequestOp, { requestRange: make(RangeRequest, { key: Buffer.from('r') }) })

t.test('operations have the names and attributes that etcd gives them', async (t) => {
  const compare = [make(Compare), make(Compare, { key: Buffer.from('c') })]
  const cases: [object, string, Record<string, unknown>][] = [
    [make(PutRequest, { key }), 'put', { key: 'k' }],
    [
      make(RangeRequest, { key, rangeEnd: Buffer.from('l'), revision: 3, limit: 4, keysOnly: true }),
      'range',
      { range_begin: 'k', range_end: 'l', rev: 3, limit: 4, count_only: false, keys_only: true },
    ],
    [make(DeleteRangeRequest, { key }), 'delete_range', { range_begin: 'k', range_end: '' }],
    [
      make(TxnRequest, { compare, success: [range, put], failure: [range] }),
      'txn',
      {
        compare_first_key: 'c',
        success_first_key: 'r',
        success_first_type: 'range',
        success_first_lease: 7n,
        compare_len: 2,
        success_len: 2,
        failure_len: 1,
        read_only: false,
      },
    ],
    [
      make(TxnRequest),
      'txn',
      {
        compare_first_key: '',
        success_first_key: '',
        success_first_type: '',
        success_first_lease: -1,
        compare_len: 0,
        success_len: 0,
        failure_len: 0,
        read_only: true,
      },
    ],
    [make(CompactionRequest, { revision: 5, physical: true }), 'compact', { is_physical: true, rev: 5 }],
    [make(LeaseGrantRequest, { ttl: 60 }), 'lease_grant', { ttl: 60 }],
    [make(LeaseGrantRequest, { id: 9n as never, ttl: 60 }), 'lease_grant', { id: 9n, ttl: 60 }],
    [make(LeaseRevokeRequest, { id: 9n as never }), 'lease_revoke', { id: 9n }],
  ]
  for (const [request, name, attributes] of cases) {
    const { span, attributes: attributesOf } = requestKindOf(request)
    t.equal(span, name)
    t.strictSame(Object.fromEntries(attributesOf?.(request) ?? []), attributes)
  }
  t.equal(requestKindOf(new AlarmRequest()).span, undefined)
})
