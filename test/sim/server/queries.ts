// Reads with every option, and comparisons of every target. Each response is compared with the recorded history at its
// revision, once the recorder has reached that.

import { leaseId } from '#src/base/index.ts'
import type { SeededRandom } from '#support/base.ts'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { Truth, describeKv } from '../../stress/chaos/check/truth.ts'
import { type KeyRange, type KeyValue, inRange } from '../../stress/chaos/history.ts'
import { type CallOptions, type Client, KV, type Outcome } from './client.ts'
import { prefix } from './kv.ts'
import { bytes, bytesOf, keyValueOf } from './ledger.ts'
import type { Machine } from './machine.ts'
import type { World } from './world.ts'

const { Compare, CompareResult, CompareTarget, RangeRequest, RangeResponse, RequestOp, TxnRequest } = etcdserverpb
const { SortOrder, SortTarget } = etcdserverpb

/** Other keys are too many, or nothing records their values. */
const RANGES: readonly KeyRange[] = [
  prefix('k/'),
  prefix('k/one/'),
  prefix('lease/shared/'),
  { key: 'k/many/2', end: 'k/one/3' },
  { key: 'k/one/1' },
  { key: 'lease/shared/0' },
]
/** Values begin with a unique text, so their names have their order. */
const SORTED_BY = {
  [SortTarget.KEY]: 'key',
  [SortTarget.VERSION]: 'version',
  [SortTarget.CREATE]: 'createRevision',
  [SortTarget.MOD]: 'modRevision',
  [SortTarget.VALUE]: 'value',
} as const
const COMPARED = {
  [CompareTarget.VERSION]: 'version',
  [CompareTarget.CREATE]: 'createRevision',
  [CompareTarget.MOD]: 'modRevision',
  [CompareTarget.LEASE]: 'lease',
  [CompareTarget.VALUE]: 'value',
} as const
const ORDER_OF = { [CompareResult.LESS]: -1, [CompareResult.EQUAL]: 0, [CompareResult.GREATER]: 1 } as const

const orderOf = (a: string | number, b: string | number): number => Number(a > b) - Number(a < b)
const drawKey = <T extends object>(random: SeededRandom, table: T): keyof T =>
  Number(random.pick(Object.keys(table))) as keyof T

export async function query(world: World, client: Client, to: Machine, options: CallOptions): Promise<void> {
  const { random, ledger } = world
  const range = random.pick(RANGES)
  const how = random.pick(['range', 'stream', 'transaction'] as const)
  const request = drawRange(world, range, how === 'stream')
  const comparison = drawComparison(world)
  const [seen, { compacted }] = [Math.max(ledger.reportedBy(), ledger.revision), ledger]
  let succeeded: boolean | undefined
  let response: Outcome<etcdserverpb.RangeResponse>
  if (how === 'range') response = await client.call(to, KV.range, request, options)
  else if (how === 'stream') response = await streamed(client, to, request, options)
  else {
    const ops = [messageOf(RequestOp, { requestRange: request })]
    const txn = messageOf(TxnRequest, { compare: [comparison.message], success: ops, failure: ops })
    const outcome = await client.call(to, KV.txn, txn, options)
    if (typeof outcome !== 'string') ({ succeeded } = outcome)
    response = typeof outcome === 'string' ? outcome : outcome.responses[0]!.responseRange!
  }
  const wrong = (text: string, rule = 'wrong answer'): void =>
    world.violate(rule, `a ${how} of ${range.key} at ${to.name}, revision ${request.revision}: ${text}`)
  if (typeof response === 'string') {
    if (/has been compacted/.test(response) && request.revision >= world.compacted && request.revision > 0)
      wrong(response)
    if (/future revision/.test(response) && request.revision <= seen) wrong(response, 'stale read')
    return
  }
  const { revision } = response.header!
  if (revision < seen) return wrong(`it is at revision ${revision}, after ${seen} was reported`, 'stale read')
  if (request.revision > revision || (request.revision > 0 && request.revision < compacted))
    return wrong(`it is served from a history of the revisions ${compacted} to ${revision}`)
  while (ledger.revision < revision) await client.sleep(100)
  const isKnown = ({ kv }: { kv: KeyValue }): boolean => inRange(range, kv.key) || inRange(comparison.range, kv.key)
  const truth = new Truth(ledger.changes.filter(isKnown))
  if (succeeded !== undefined && succeeded !== comparison.holdsIn(truth.range(comparison.range, revision)))
    return wrong(`${comparison.text} is ${succeeded} at revision ${revision}`)
  const [found, expected] = [describe(response.kvs.map(keyValueOf), response), expect(request, range, truth, revision)]
  if (found !== expected) wrong(`answered ${found}, expected ${expected}`)
  world.count(`query: ${how}`)
}

function drawRange({ random, ledger }: World, range: KeyRange, isStream: boolean): etcdserverpb.RangeRequest {
  const recent = (percent: number): number => (random.chance(percent) ? ledger.drawRevision() : 0)
  return messageOf(RangeRequest, {
    ...bytesOf(range),
    revision: random.chance(5) ? ledger.revision + 1 : recent(30),
    limit: random.pick([0, 0, 1, 3]),
    keysOnly: random.chance(20),
    countOnly: random.chance(10),
    // A stream refuses these.
    ...(!isStream &&
      random.chance(50) && {
        sortOrder: random.pick([SortOrder.ASCEND, SortOrder.DESCEND]),
        sortTarget: drawKey(random, SORTED_BY),
      }),
    ...(!isStream &&
      random.chance(30) && {
        minModRevision: recent(40),
        maxModRevision: recent(40),
        minCreateRevision: recent(40),
        maxCreateRevision: recent(40),
      }),
  })
}

/** Returns a comparison with a field of a recent change, so that it often holds. */
function drawComparison({ random, ledger }: World) {
  const range = random.pick(RANGES)
  const target = drawKey(random, COMPARED)
  const result = random.pick([CompareResult.NOT_EQUAL, drawKey(random, ORDER_OF), drawKey(random, ORDER_OF)])
  const field = COMPARED[target]
  const model = ledger.changes.findLast(({ kv }) => inRange(range, kv.key))?.kv
  const operand = field === 'value' ? `v${random.below(10)}` : (model?.[field] ?? 0)
  const wire = field === 'value' ? bytes(String(operand)) : field === 'lease' ? leaseId(BigInt(operand)) : operand
  const holdsFor = (value: string | number = 0): boolean =>
    result === CompareResult.NOT_EQUAL ? value !== operand : orderOf(value, operand) === ORDER_OF[result]
  return {
    range,
    text: `the comparison ${result} of the ${field} of ${range.key} with ${operand}`,
    message: messageOf(Compare, { ...bytesOf(range), target, result, [field]: wire }),
    holdsIn: (kvs: readonly KeyValue[]): boolean =>
      kvs.length === 0 ? field !== 'value' && holdsFor() : kvs.every((kv) => holdsFor(kv[field])),
  }
}

async function streamed(
  client: Client,
  to: Machine,
  request: etcdserverpb.RangeRequest,
  options: CallOptions,
): Promise<Outcome<etcdserverpb.RangeResponse>> {
  const parts: etcdserverpb.RangeResponse[] = []
  const end = await client.stream(to, KV.rangeStream, request, options, (part) => parts.push(part.rangeResponse!) > 0)
  return end === '' ? messageOf(RangeResponse, { ...parts.at(-1), kvs: parts.flatMap(({ kvs }) => kvs) }) : end
}

const describe = (kvs: readonly KeyValue[], { count, more }: { count: number; more: boolean }): string =>
  `${kvs.map(describeKv).join(', ')} of ${count}${more ? ', and more' : ''}`

function expect(request: etcdserverpb.RangeRequest, range: KeyRange, truth: Truth, newest: number): string {
  const { limit, countOnly, keysOnly, sortOrder, sortTarget } = request
  const all = truth.range(range, request.revision || newest)
  const isWithin = (revision: number, min: number, max: number): boolean =>
    revision >= min && revision <= (max || newest)
  const kept = all.filter(
    ({ modRevision, createRevision }) =>
      !countOnly &&
      isWithin(modRevision, request.minModRevision, request.maxModRevision) &&
      isWithin(createRevision, request.minCreateRevision, request.maxCreateRevision),
  )
  const field = SORTED_BY[sortTarget as keyof typeof SORTED_BY]
  kept.sort((a, b) => orderOf(a[field], b[field]) * (sortOrder === SortOrder.DESCEND ? -1 : 1))
  const page = kept.slice(0, limit || undefined).map((kv) => (keysOnly ? { ...kv, value: '' } : kv))
  return describe(page, { count: all.length, more: page.length < kept.length })
}
