// Decode and encode of the hot messages, ours against protobufjs: npm run bench -- proto [--rounds 5]
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import protobuf from 'protobufjs'
import { encodeKeyValue, etcdserverpb, KeyValueView, mvccpb, raftpb } from '../src/proto/index.ts'
import { sized } from './support/brief.mjs'
import { readOptions } from './support/options.mjs'
import { column, compare } from './support/rounds.mjs'

const options = readOptions({ rounds: sized(5, 1) })
const directory = join(dirname(fileURLToPath(import.meta.url)), '../proto')
const root = new protobuf.Root()
root.resolvePath = (_origin, target) => (target.startsWith(directory) ? target : join(directory, target))
root.loadSync([join(directory, 'etcdserverpb/raft_internal.proto'), join(directory, 'raftpb/raft.proto')])

const value = Buffer.alloc(256, 'v')
const key = Buffer.from('/registry/pods/default/web-0')
const keyText = key.toString('latin1')
const pair = (i) => encodeKeyValue(keyText, 1_000_000 + i, 1_000_100 + i, 3, value, 0n)

const header = Object.assign(new etcdserverpb.ResponseHeader(), {
  clusterId: 0xcdf818194e3a8c32n,
  memberId: 0x8e9e05c52164694dn,
  revision: 1_234_567,
  raftTerm: 3,
})
const put = Object.assign(new etcdserverpb.PutRequest(), { key, value, lease: 7587870343212343210n })
const internal = Object.assign(new etcdserverpb.InternalRaftRequest(), {
  header: Object.assign(new etcdserverpb.RequestHeader(), { id: 0x694dcdf818194e3an, username: '' }),
  put,
})
const messages = {
  PutRequest: [etcdserverpb.PutRequestCodec, 'etcdserverpb.PutRequest', put],
  PutResponse: [
    etcdserverpb.PutResponseCodec,
    'etcdserverpb.PutResponse',
    Object.assign(new etcdserverpb.PutResponse(), { header }),
  ],
  'RangeResponse of 1 pair': [
    etcdserverpb.RangeResponseCodec,
    'etcdserverpb.RangeResponse',
    Object.assign(new etcdserverpb.RangeResponse(), { header, kvs: [pair(0)], count: 1 }),
  ],
  'RangeResponse of 100 pairs': [
    etcdserverpb.RangeResponseCodec,
    'etcdserverpb.RangeResponse',
    Object.assign(new etcdserverpb.RangeResponse(), {
      header,
      kvs: Array.from({ length: 100 }, (_, i) => pair(i)),
      count: 100,
    }),
  ],
  InternalRaftRequest: [etcdserverpb.InternalRaftRequestCodec, 'etcdserverpb.InternalRaftRequest', internal],
  'raftpb.Entry': [
    raftpb.EntryCodec,
    'raftpb.Entry',
    Object.assign(new raftpb.Entry(), {
      term: 3,
      index: 1_234_567,
      data: etcdserverpb.InternalRaftRequestCodec.encode(internal),
    }),
  ],
  'mvccpb.KeyValue': [mvccpb.KeyValueCodec, 'mvccpb.KeyValue', mvccpb.KeyValueCodec.decode(pair(0))],
}

const cases = []
for (const [name, [codec, full, message]] of Object.entries(messages)) {
  const type = root.lookupType(full)
  const bytes = codec.encode(message)
  const theirs = type.decode(bytes)
  cases.push([`${name} (${bytes.length} bytes)`, 'decode', () => codec.decode(bytes), () => type.decode(bytes)])
  cases.push([`${name}`, 'encode', () => codec.encode(message), () => type.encode(theirs).finish()])
}
const stored = pair(0)
const view = new KeyValueView()
cases.push(['KeyValue in place', 'read', () => view.load(stored).modRevision, undefined])
cases.push(['KeyValue by hand', 'encode', () => pair(0), undefined])

const BATCH = sized(2000, 10)
let sink
const nanosecondsOf = (run) => {
  let count = 0
  const started = process.hrtime.bigint()
  let now = started
  while (now - started < sized(60_000_000n, 1n)) {
    for (let i = 0; i < BATCH; i++) sink = run()
    count += BATCH
    now = process.hrtime.bigint()
  }
  if (sink === undefined) throw new Error('nothing ran')
  return Number(now - started) / count
}

const setups = cases.map(([name, what, ours, protobufjs]) => ({ title: `${what} ${name}`, ours, protobufjs }))
const measure = (setup, contender) => ({ ns: setup[contender] && nanosecondsOf(setup[contender]) })
await compare({ ...options, contenders: ['protobufjs', 'ours'], setups, measure, columns: { ns: column('ns') } })
