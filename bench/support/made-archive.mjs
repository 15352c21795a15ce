// An archive as an archiver writes it when events come one by one, made without a server: a million of them take
// seconds instead of a day.
import { randomBytes } from 'node:crypto'
import { keyOf, NO_LEASE } from '../../src/base/index.ts'
import { DirectoryStore } from '../../src/backup/archive/index.ts'
import { fullSnapshotName, logName } from '../../src/backup/archive/names.ts'
import { encodeRecord, encodeStartRecord, RecordKind } from '../../src/backup/archive/records.ts'
import { BUCKETS } from '../../src/env/index.ts'
import { nodeFileSystem } from '../../src/host/index.ts'
import { bucketOf } from '../../src/backup/snapshot/index.ts'
import { encodeKeyValue, etcdserverpb, mvccpb } from '../../src/proto/index.ts'
import { encodeRevisionKey, planSnapshotFile } from '../../src/storage/index.ts'

const SPAN = '0000000a'
const WRITER = '0000000b'
const CLUSTER = 0xcdf8_181e_3277_7e7an
const VALUE_BYTES = 256
const PER_TXN = 100
const SLICE = 1000
/** Prime, so that stepping by it visits all keys in an order that is none. */
const STEP = 7_368_787
const START_MS = Date.UTC(2026, 0, 1)
const DAY_MS = 86_400_000

/** Longer than the window of any compression, so that values do not shrink. */
const noise = randomBytes(4 * 1024 * 1024)

/** `keys` in a full snapshot, and `events` of a day behind it, each in a response of its own. */
export const makeArchive = async (path, keys, events) => {
  const store = new DirectoryStore({ fs: nodeFileSystem(), path, writer: WRITER })
  await store.prepare()
  const keyValueAt = (i, revision, version) => {
    const at = (i * 257) % (noise.length - VALUE_BYTES)
    const key = keyOf(Buffer.from(`/registry/pods/${String((i * STEP) % keys).padStart(17, '0')}`))
    return encodeKeyValue(key, 2, revision, version, noise.subarray(at, at + VALUE_BYTES), NO_LEASE)
  }
  const rowAt = (i) => {
    const main = 2 + Math.floor(i / PER_TXN)
    return { key: encodeRevisionKey(main, i % PER_TXN, false), value: keyValueAt(i, main, 1) }
  }
  async function* rows() {
    for (let i = 0; i < keys; i += SLICE) {
      yield Array.from({ length: Math.min(SLICE, keys - i) }, (_, at) => rowAt(i + at))
    }
  }
  const buckets = [...BUCKETS].sort().map((name) => (name === 'key' ? { name, rows } : bucketOf(name, [])))
  const full = 1 + Math.ceil(keys / PER_TXN)
  await store.save((await planSnapshotFile(buckets)).chunks(), async () => fullSnapshotName(full, START_MS, SPAN))

  const start = (after, timeMs) =>
    encodeRecord(RecordKind.start, timeMs, encodeStartRecord({ format: 1, cluster: CLUSTER.toString(16), after }))
  const header = new etcdserverpb.ResponseHeader()
  header.clusterId = CLUSTER
  header.memberId = CLUSTER
  header.raftTerm = 2
  const eventAt = (i, timeMs) => {
    const event = new mvccpb.Event()
    const revision = full + 1 + i
    event.kv = keyValueAt(i, revision, 2)
    header.revision = revision
    const response = new etcdserverpb.WatchResponse()
    response.header = header
    response.events = [mvccpb.EventCodec.encode(event)]
    return encodeRecord(RecordKind.events, timeMs, etcdserverpb.WatchResponseCodec.encode(response))
  }
  let log
  let [logBytes, logMs] = [0, 0]
  for (let i = 0; i < events; i += SLICE) {
    const timeMs = START_MS + Math.floor((i / events) * DAY_MS)
    const records = []
    if (log === undefined || logBytes > store.logBytesMax || timeMs - logMs > store.logAgeMaxMs) {
      await log?.close()
      log = await store.create(logName(full + i, timeMs, SPAN, WRITER))
      ;[logBytes, logMs] = [0, timeMs]
      records.push(start(full + i, timeMs))
    }
    for (let at = i; at < Math.min(events, i + SLICE); at++) {
      records.push(eventAt(at, START_MS + Math.floor((at / events) * DAY_MS)))
    }
    const bytes = Buffer.concat(records)
    await log.append(bytes)
    logBytes += bytes.length
  }
  await log?.close()
}
