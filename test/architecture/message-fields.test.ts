// Some files encode, copy or print a message field by field, for speed or to match etcd's output. The compiler does not
// notice when they miss a new field, so this test fails then, and names them.
//
// Runs: quick, computing
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { authpb, etcdserverpb as pb, leasepb, mvccpb, quoratepb, quoratepeer, raftpb, walpb } from '#src/proto/index.ts'
import { repositoryRoot } from '../support/repository.ts'

const W_FIELDS = 'tools/cli/etcdctl/print/fields.ts'

/** The paths in the comments make `npm run check` run this test when a generated file has changed. */
const LISTED_BY_HAND: readonly (readonly [Message: new () => object, fieldCount: number, files: readonly string[]])[] =
  [
    // src/proto/generated/etcdserverpb.ts
    [pb.ResponseHeader, 4, ['member/member.ts', W_FIELDS]],
    [pb.RangeRequest, 13, ['proto/requests/text.ts', 'core/apply/read-view.ts']],
    [
      pb.RangeResponse,
      4,
      ['proto/lazy-response.ts', 'api/grpc/range-stream.ts', W_FIELDS, 'tools/cli/etcdctl/print/protobuf.ts'],
    ],
    [pb.RangeStreamResponse, 1, ['proto/lazy-response.ts']],
    [pb.PutRequest, 6, ['proto/requests/text.ts']],
    [pb.PutResponse, 2, ['proto/lazy-response.ts', W_FIELDS]],
    [pb.DeleteRangeRequest, 3, ['proto/requests/text.ts']],
    [pb.DeleteRangeResponse, 3, ['proto/lazy-response.ts', W_FIELDS, 'tools/cli/etcdctl/print/protobuf.ts']],
    [pb.TxnRequest, 3, ['api/grpc/txn-screen.ts', 'proto/requests/deep-txn.ts', 'proto/requests/text.ts']],
    [pb.TxnResponse, 3, ['proto/lazy-response.ts', W_FIELDS]],
    [
      pb.RequestOp,
      4,
      [
        'api/grpc/txn-screen.ts',
        'proto/requests/deep-txn.ts',
        'proto/requests/text.ts',
        'proto/requests/kinds.ts',
        'client/channel/namespace.ts',
      ],
    ],
    [pb.ResponseOp, 4, ['proto/lazy-response.ts', 'client/channel/namespace.ts', W_FIELDS]],
    [pb.WatchCreateRequest, 8, ['tools/grpc-proxy/watcher.ts']],
    [
      pb.WatchResponse,
      8,
      [
        'proto/watch-response.ts',
        'core/mvcc/watch/fragments.ts',
        'core/mvcc/watch/large-response.ts',
        'tools/grpc-proxy/watch-call.ts',
        W_FIELDS,
      ],
    ],
    [pb.LeaseGrantResponse, 4, [W_FIELDS]],
    [pb.LeaseKeepAliveResponse, 3, [W_FIELDS]],
    [pb.LeaseTimeToLiveResponse, 5, ['net/rafthttp/queries.ts', W_FIELDS]],
    [
      pb.Member,
      5,
      ['member/cluster/member-changes.ts', 'net/rafthttp/queries.ts', W_FIELDS, 'tools/cli/etcdctl/print/table.ts'],
    ],
    [pb.AlarmMember, 2, [W_FIELDS]],
    [pb.StatusResponse, 14, ['api/grpc/maintenance.ts', W_FIELDS, 'tools/cli/etcdctl/print/table.ts']],
    [pb.HashKVResponse, 4, ['net/rafthttp/queries.ts', W_FIELDS, 'tools/cli/etcdctl/print/table.ts']],
    [pb.Metadata, 2, ['storage/format/messages.ts']],
    // src/proto/generated/authpb.ts
    [authpb.Permission, 3, [W_FIELDS]],
    // src/proto/generated/mvccpb.ts
    [
      mvccpb.KeyValue,
      6,
      ['proto/key-value.ts', 'proto/json/key-value-text.ts', 'core/mvcc/read/pair-encoder.ts', W_FIELDS],
    ],
    [mvccpb.Event, 3, ['core/mvcc/watch/event.ts', W_FIELDS]],
    // src/proto/generated/raftpb.ts
    [raftpb.Message, 14, ['net/peer/frames.ts', 'net/rafthttp/stream-codecs.ts']],
    [raftpb.Entry, 4, ['net/peer/frames.ts', 'storage/format/messages.ts']],
    [raftpb.HardState, 3, ['storage/format/messages.ts']],
    [raftpb.ConfState, 5, ['storage/format/messages.ts', 'member/snapshot/sender.ts']],
    // src/proto/generated/walpb.ts
    [walpb.Record, 3, ['storage/wal/record-buffer.ts']],
    [walpb.Snapshot, 3, ['storage/format/messages.ts']],
    // src/proto/generated/leasepb.ts
    [leasepb.Lease, 3, ['core/lease/lease-row.ts']],
    // src/proto/generated/quoratepeer.ts
    [quoratepeer.RaftBatch, 2, ['net/peer/frames.ts']],
    // src/proto/generated/quoratepb.ts
    [quoratepb.Load, 6, ['tools/cli/keys/top-merge.ts']],
    [quoratepb.ActivityResponse, 11, ['tools/cli/keys/top-merge.ts']],
  ]

t.test('messages have as many fields as the files that list them by hand expect', async (t) => {
  for (const [Message, fieldCount, files] of LISTED_BY_HAND) {
    const paths = files.map((file) => `src/${file}`)
    const advice = `handle a new field of ${Message.name} in ${paths.join(', ')}; then correct the count`
    t.equal(Object.keys(new Message()).length, fieldCount, advice)
    for (const path of paths) t.ok(existsSync(join(repositoryRoot, path)), path)
  }
})
