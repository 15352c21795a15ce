// Reads requests of the log whose transactions nest deeper than a decoder's stack allows. quorate refuses them, but an
// etcd member with a high `--max-txn-ops` accepts them.
//
// Nothing here recurses: a deep transaction is flattened into an equivalent one of two levels. All compares, even
// nested ones, are evaluated against the state before the transaction, and they are encoded before their branches. So
// the branches can be chosen in one pass over the bytes.

import { MalformedMessage } from '../malformed.ts'
import * as etcdserverpb from '../generated/etcdserverpb.ts'
import { DEPTH_MAX, Reader } from '../reader.ts'

const { CompareCodec, InternalRaftRequestCodec, RequestOp, RequestOpCodec, TxnRequest } = etcdserverpb

/** Protobuf tags: field number and wire type. */
const REQUEST_TXN = (6 << 3) | 2
const TXN_COMPARE = (1 << 3) | 2
const TXN_SUCCESS = (2 << 3) | 2
const TXN_FAILURE = (3 << 3) | 2
const OP_TXN = (4 << 3) | 2

export interface FlattenedTxnRequest {
  /** The request with every compare and operation of every branch: for permissions, costs and logs. */
  readonly request: etcdserverpb.InternalRaftRequest
  /** The operations of the chosen branches, in order. */
  readonly chosen: etcdserverpb.TxnRequest
}

/**
 * Decodes the request in a log entry. A transaction that is nested too deeply is flattened
 * (`FlattenedTxnRequest.request`).
 * @throws MalformedMessage
 */
export function decodeLogEntryRequest(data: Uint8Array): etcdserverpb.InternalRaftRequest {
  try {
    return InternalRaftRequestCodec.decode(data, 0, data.length)
  } catch (error) {
    if (!(error instanceof MalformedMessage)) throw error
    return readDeepRequest(data, () => true).request
  }
}

/**
 * `holds` tells the result of a compare by its position in `FlattenedTxnRequest.request`.
 * @throws MalformedMessage also for a request without a transaction
 */
export function readDeepRequest(data: Uint8Array, holds: (position: number) => boolean): FlattenedTxnRequest {
  const r = new Reader(data, 0, data.length, DEPTH_MAX)
  while (r.pos < data.length) {
    const before = r.pos
    const tag = r.tag(data.length)
    if (tag !== REQUEST_TXN) {
      r.skip(tag, data.length)
      continue
    }
    const end = r.stop(data.length)
    const { all, chosen } = readTxn(r, end, holds)
    const rest = Buffer.concat([data.subarray(0, before), data.subarray(end)])
    const request = InternalRaftRequestCodec.decode(rest, 0, rest.length)
    request.txn = all
    return { request, chosen }
  }
  throw new MalformedMessage()
}

/** A transaction that is being read. */
interface OpenTxn {
  readonly end: number
  /** Whether this transaction runs: every enclosing transaction has chosen the branch that contains it. */
  readonly isChosen: boolean
  /** Whether all compares so far hold. */
  holds: boolean
}

function readTxn(r: Reader, end: number, holds: (position: number) => boolean) {
  const all = new TwoLevels()
  const chosen = new TwoLevels()
  const levels: OpenTxn[] = [{ end, isChosen: true, holds: true }]
  for (let level = levels[0]; level !== undefined; level = levels.at(-1)) {
    if (r.pos === level.end) {
      levels.pop()
      continue
    }
    const tag = r.tag(level.end)
    const stop = r.stop(level.end)
    if (tag === TXN_COMPARE) {
      if (level.isChosen) level.holds &&= holds(all.txn.compare.length)
      all.txn.compare.push(CompareCodec.decode(r.bytes, r.pos, stop))
    } else if (tag === TXN_SUCCESS || tag === TXN_FAILURE) {
      const isChosen = level.isChosen && level.holds === (tag === TXN_SUCCESS)
      if (r.pos < stop && r.bytes[r.pos] === OP_TXN) {
        r.tag(stop)
        // No encoder writes further fields of a RequestOp after its nested transaction.
        if (r.stop(stop) !== stop) throw new MalformedMessage()
        levels.push({ end: stop, isChosen, holds: true })
        continue
      }
      const op = RequestOpCodec.decode(r.bytes, r.pos, stop)
      all.add(op, levels.length > 1)
      if (isChosen) chosen.add(op, levels.length > 1)
    }
    r.pos = stop
  }
  return { all: all.txn, chosen: chosen.txn }
}

/**
 * Collects operations in two levels. Nested operations must stay nested, because applying treats them differently: for
 * example, etcd before 3.6 overlooks nested puts during a NOSPACE alarm.
 */
class TwoLevels {
  readonly txn = new TxnRequest()
  #nested: etcdserverpb.TxnRequest | undefined

  add(op: etcdserverpb.RequestOp, isNested: boolean): void {
    if (!isNested) {
      this.txn.success.push(op)
      this.#nested = undefined
      return
    }
    if (this.#nested === undefined) {
      const outer = new RequestOp()
      this.#nested = outer.requestTxn = new TxnRequest()
      this.txn.success.push(outer)
    }
    this.#nested.success.push(op)
  }
}
