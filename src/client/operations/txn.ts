// Builder for transactions. `await` also calls `then`, with functions in place of operations; that sends the
// transaction.

import { etcdserverpb } from '../../proto/index.ts'
import type { CallOptions, Guard, Operation, Txn, TxnParts, TxnResult } from '../api.ts'
import type { Channel } from '../channel/channel.ts'
import { describe } from '../requests/arguments.ts'
import { OPTIONS_BY_CALL, checkedOptions } from '../requests/options.ts'
import { guardToCompares, toRequestOp, txnOperationResult, revisionOf } from '../requests/requests.ts'

type Result = TxnResult<readonly Operation[], readonly Operation[]>
type OnFulfilled = (result: Result) => unknown

interface Parts {
  readonly conditions: readonly Guard[]
  readonly then?: readonly Operation[] | undefined
  readonly else?: readonly Operation[] | undefined
}

const READS = ['get', 'getPrefix', 'getAll']

/** Immutable: a partial transaction can be kept and completed in several ways. */
class TxnBuilder {
  readonly #channel: Channel
  readonly #options: CallOptions
  readonly #parts: Parts
  #sent: Promise<Result> | undefined

  constructor(channel: Channel, options: CallOptions, parts: Parts) {
    this.#channel = channel
    this.#options = options
    this.#parts = parts
  }

  if(...conditions: readonly Guard[]): TxnBuilder {
    return this.#with({ conditions: [...this.#parts.conditions, ...conditions] })
  }

  then(...given: readonly unknown[]): unknown {
    const [resolve, reject] = given as [OnFulfilled | undefined, ((error: unknown) => unknown) | undefined]
    const isAwaited = typeof resolve === 'function' || typeof reject === 'function'
    if (!isAwaited) return this.#withBranch('then', given as readonly Operation[])
    this.#sent ??= this.send()
    return this.#sent.then(resolve, reject)
  }

  else(...operations: readonly Operation[]): TxnBuilder {
    return this.#withBranch('else', operations)
  }

  /** Refuses a second list: it may be meant to add to the first, to replace it, or to run after it. */
  #withBranch(name: 'then' | 'else', operations: readonly Operation[]): TxnBuilder {
    if (this.#parts[name] !== undefined)
      throw new TypeError(`a transaction has one ${name}(); give it all operations, as in ${name}(first, second)`)
    return this.#with({ [name]: operations })
  }

  #with(parts: Partial<Parts>): TxnBuilder {
    return new TxnBuilder(this.#channel, this.#options, { ...this.#parts, ...parts })
  }

  async send(): Promise<Result> {
    const { conditions, then = [], else: otherwise = [] } = this.#parts
    const { KVService, TxnRequest } = etcdserverpb
    const request = new TxnRequest()
    request.compare = conditions.flatMap(guardToCompares)
    request.success = then.map(toRequestOp)
    request.failure = otherwise.map(toRequestOp)
    const isRead = [...then, ...otherwise].every((operation) => READS.some((name) => name in operation))
    const { signal, timeoutMs } = this.#options
    const response = await this.#channel.unary(KVService, KVService.methods.txn, request, {
      signal,
      timeoutMs,
      repeatable: isRead,
    })
    const revision = revisionOf(response)
    const taken = response.succeeded ? then : otherwise
    const results = response.responses.map((each, i) => txnOperationResult(taken[i]!, each, revision))
    return { ok: response.succeeded, revision, results }
  }
}

/** @throws TypeError, RangeError */
export const createTxn = (
  channel: Channel,
  given: CallOptions | TxnParts<readonly Operation[], readonly Operation[]> = {},
): Txn | Promise<Result> => {
  if (typeof given !== 'object' || given === null || Array.isArray(given) || given instanceof Promise)
    throw new TypeError(`a transaction is { if, then, else }, not ${describe(given)}`)
  const isWhole = 'if' in given || 'then' in given || 'else' in given
  const parts = checkedOptions(given as TxnParts<[], []>, isWhole ? OPTIONS_BY_CALL.txn : OPTIONS_BY_CALL.txnBuilder)
  const { if: conditions = [], then, else: otherwise, ...options } = parts
  const builder = new TxnBuilder(channel, options, { conditions, then, else: otherwise })
  return isWhole ? builder.send() : (builder as unknown as Txn)
}
