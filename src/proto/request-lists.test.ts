// Floods every repeated field that a request of any service can contain.
import t from 'tap'
import { type AnyRecord, type FieldModel, loadSuite } from '#support/proto.ts'
import { MalformedMessage, etcdserverpb, messageOf } from './index.ts'
import { FREE_ITEMS, ITEM_BYTES, PEER_ITEMS_MAX } from './request-lists.ts'

const suite = await loadSuite()
const FLOOD = PEER_ITEMS_MAX + 1
const { TxnRequest, TxnRequestCodec, RequestOp, WatchCreateRequest, WatchCreateRequestCodec } = etcdserverpb

/** Yields the paths from a message to its repeated fields. A path enters a type at most twice. */
function* listsIn(name: string, path: readonly FieldModel[] = []): Generator<readonly FieldModel[]> {
  if (path.filter(({ messageFull }) => messageFull === name).length > 2) return
  for (const field of suite.messages.get(name)!.model.fields) {
    if (field.repeated) yield [...path, field]
    if (field.kind === 'message') yield* listsIn(field.messageFull!, [...path, field])
  }
}

function emptyItem({ kind, messageFull, wide }: FieldModel): unknown {
  if (kind === 'message') return suite.messages.get(messageFull!)!.create()
  if (kind === 'bytes' || kind === 'raw') return new Uint8Array()
  return kind === 'string' ? '' : wide === true ? 0n : 0
}

function flooded(name: string, [field, ...rest]: readonly FieldModel[]): AnyRecord {
  const inner = rest.length === 0 ? emptyItem(field!) : flooded(field!.messageFull!, rest)
  const value = field!.repeated ? new Array<unknown>(rest.length === 0 ? FLOOD : 1).fill(inner) : inner
  return Object.assign(suite.messages.get(name)!.create(), { [field!.name]: value })
}

t.test('each list of a request is counted before it is decoded, kept short, or refused', async (t) => {
  const unbounded: string[] = []
  const seen = new Set<string>()
  for (const { kind, requestFull } of suite.services.flatMap(({ model }) => model.methods)) {
    const { codec } = suite.messages.get(requestFull)!
    for (const path of listsIn(requestFull)) {
      seen.add(path.at(-1)!.full)
      const bytes = codec.encode(flooded(requestFull, path))
      // Only unary calls can wait for memory.
      if (kind === 'unary' && (codec.decodedBytes?.(bytes, 0, bytes.length) ?? 0) >= FLOOD * ITEM_BYTES) continue
      try {
        if (codec.encode(codec.decode(bytes)).length < FLOOD / 10) continue
      } catch (error) {
        if (error instanceof MalformedMessage && requestFull.startsWith('quoratepeer.')) continue
      }
      unbounded.push(`${requestFull}: ${path.map(({ protoName }) => protoName).join('.')}`)
    }
  }
  t.same(unbounded, [], 'give these a bound in REQUEST_LISTS of scripts/generate-proto/annotations.mjs')
  t.ok(seen.size >= 15, `${seen.size} fields`)
})

t.test('counts no memory for few items, and counts those before malformed bytes', async (t) => {
  const encoded = (count: number): Uint8Array =>
    TxnRequestCodec.encode(messageOf(TxnRequest, { success: Array.from({ length: count }, () => new RequestOp()) }))
  const weigh = (...parts: Uint8Array[]): number => {
    const bytes = Buffer.concat(parts)
    return TxnRequestCodec.decodedBytes!(bytes, 0, bytes.length)
  }
  t.equal(weigh(encoded(FREE_ITEMS), Buffer.of(0x78, 1)), 0)
  t.equal(weigh(encoded(FREE_ITEMS + 1)), (FREE_ITEMS + 1) * ITEM_BYTES)
  t.equal(weigh(encoded(1000), Buffer.of(0xff)), 1000 * ITEM_BYTES)
})

t.test('a filter counts wherever it stands in a long list', async (t) => {
  const unknown = Array.from({ length: 1000 }, (_, i) => i + 2)
  for (const known of [[], [0], [1], [1, 0]]) {
    const request = messageOf(WatchCreateRequest, { filters: [...unknown, ...known, ...unknown, ...known] })
    const { filters } = WatchCreateRequestCodec.decode(WatchCreateRequestCodec.encode(request))
    t.same(filters.slice(FREE_ITEMS), known)
  }
})
