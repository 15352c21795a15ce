// Receives a snapshot from an etcd member: the raft message and then the database file, in one request.

import { type MemberId, errorText } from '../../base/index.ts'
import type { IncomingSnapshotWriter } from '../../env/index.ts'
import { MalformedMessage, raftpb } from '../../proto/index.ts'
import type { PeerContext } from '../peer/context.ts'
import type { IncomingSnapshots } from '../peer/snapshot-receiver.ts'
import { ETCD_LINK_LIMITS } from './limits.ts'
import { LENGTH_BYTES, type RecordParser, RecordReader, readNumber } from './records.ts'
import type { RequestBody } from './request-body.ts'

export interface UploadRefusal {
  readonly status: number
  readonly text: string
}

interface UploadParts {
  readonly context: PeerContext
  readonly snapshots: IncomingSnapshots
}

/** Stores an uploaded snapshot durably, and passes its message to Raft. Returns a refusal on failure. Never rejects. */
export async function receiveSnapshot(
  parts: UploadParts,
  isWelcome: (from: MemberId) => boolean,
  body: RequestBody,
): Promise<UploadRefusal | undefined> {
  const { context, snapshots } = parts
  let message: raftpb.Message
  let rest: Uint8Array
  try {
    ;({ message, rest } = await readHead(body))
  } catch (error) {
    const text = errorText(error)
    return { status: 400, text: `failed to decode raft message (${text})` }
  }
  const at = message.snapshot?.metadata
  if (message.type !== raftpb.MessageType.MsgSnap || at === undefined) {
    return { status: 400, text: 'wrong raft message type' }
  }
  if (message.to !== context.options.memberId || !isWelcome(message.from)) {
    return { status: 500, text: 'error processing raft message' }
  }
  const receiving = receive(parts, message, rest, body)
  snapshots.track(receiving.then(() => undefined))
  return receiving
}

async function readHead(body: RequestBody): Promise<{ readonly message: raftpb.Message; readonly rest: Uint8Array }> {
  let message = new raftpb.Message()
  function* head(): RecordParser {
    const size = readNumber(yield LENGTH_BYTES, ETCD_LINK_LIMITS.snapshotMessageBytes)
    message = raftpb.MessageCodec.decode(yield size)
  }
  const reader = new RecordReader(head())
  while (!reader.isDone) {
    const chunk = await body.next()
    if (chunk === undefined) throw new MalformedMessage('unexpected EOF')
    reader.push(chunk)
  }
  return { message, rest: reader.rest() }
}

async function receive(
  { context, snapshots }: UploadParts,
  message: raftpb.Message,
  rest: Uint8Array,
  body: RequestBody,
): Promise<UploadRefusal | undefined> {
  try {
    const sizeBytes = await snapshots.save(message, { copy: (writer) => copy(writer, rest, body) })
    context.metrics.of(message.from).receivedBytes.inc(sizeBytes)
    return undefined
  } catch (error) {
    return { status: 500, text: `failed to save KV snapshot (${errorText(error)})` }
  }
}

async function copy(writer: IncomingSnapshotWriter, rest: Uint8Array, body: RequestBody): Promise<number> {
  let sizeBytes = 0
  for (let chunk: Uint8Array | undefined = rest; chunk !== undefined; chunk = await body.next()) {
    if (chunk.length === 0) continue
    await writer.write(chunk)
    sizeBytes += chunk.length
  }
  return sizeBytes
}
