// The recorded history of a chaos run: every call of every client, every message of every watch, with times of one
// monotonic clock. Revisions are numbers, keys and values are text, so that a history can be saved as readable JSON.

export interface KeyValue {
  readonly key: string
  readonly value: string
  readonly createRevision: number
  readonly modRevision: number
  readonly version: number
  /** Undefined without a lease. */
  readonly lease?: number | undefined
}

/** Half-open interval [key, end) of keys; a single key when `end` is undefined. */
export interface KeyRange {
  readonly key: string
  readonly end?: string | undefined
}

export interface Put {
  readonly type: 'put'
  readonly key: string
  readonly value: string
  /** `kept`: the lease that the key has. */
  readonly lease?: number | 'kept' | undefined
  /** Whether it does not ask for the previous state. */
  readonly isBlind?: boolean
}

export type Action =
  | Put
  | ({ readonly type: 'delete' } & KeyRange)
  /** `revision` 0 means the newest. */
  | ({ readonly type: 'get'; readonly revision: number } & KeyRange)

/** One call of any method: all of KV can be expressed as a transaction with at most one comparison. */
export interface Request {
  /** Satisfied when the key's mod revision (0: absent) has this value. */
  readonly compare?: { readonly key: string; readonly modRevision: number } | undefined
  readonly then: readonly Action[]
  readonly otherwise: readonly Action[]
  /** Served from the member's local state. Only for gets. */
  readonly serializable: boolean
}

/** Result of one action. get: the keys found. put and delete: the previous state. */
export type Result = readonly KeyValue[]

export interface KvResponse {
  /** Revision in the header. */
  readonly revision: number
  readonly succeeded: boolean
  readonly results: readonly Result[]
}

export interface Operation {
  readonly id: number
  readonly client: string
  readonly member: string
  /** Number of the member's process that got the call, from 1, and of the one that ran at the response. */
  readonly incarnation: number
  incarnationAtReturn: number
  readonly request: Request
  readonly invokedMs: number
  /** Infinity without a response, also after an error, because the call may still take effect. */
  returnedMs: number
  answer: KvResponse | undefined
  /** Reason for the missing response. */
  failure: string | undefined
  failedMs: number | undefined
  /** Whether the failure promises that nothing has happened. */
  isRefused?: boolean
}

export interface WatchEvent {
  readonly type: 'put' | 'delete'
  /** The new pair. For a delete only key and modRevision are set. */
  readonly kv: KeyValue
  /** null when the server sent none. */
  readonly previous: KeyValue | null
}

export interface WatchMessage {
  /** Revision in the header. */
  readonly revision: number
  readonly events: readonly WatchEvent[]
  /** Whether more of the same response follows. */
  readonly fragment: boolean
  readonly atMs: number
  /** Highest revision that may have been compacted by then. Events up to it may lack their previous state. */
  readonly compacted?: number
}

export interface WatchFilter extends KeyRange {
  readonly noPut: boolean
  readonly noDelete: boolean
  readonly previous: boolean
}

/** One watch on one stream, from its creation to its end. */
export interface WatchSegment {
  readonly watcher: string
  readonly member: string
  readonly filter: WatchFilter
  /** 0 means from now on. */
  readonly startRevision: number
  /** Header revision of the created response; undefined when there was none. */
  createdRevision: number | undefined
  /** Messages with events, and progress notices (no events), in order of arrival. */
  readonly messages: WatchMessage[]
  /** Reason of the end; undefined while it runs. */
  ended: string | undefined
}

export interface History {
  readonly operations: Operation[]
  readonly segments: WatchSegment[]
}

/** Current time of the clock shared by the whole history, in milliseconds. */
export const nowMs = (): number => performance.now()

export const inRange = ({ key, end }: KeyRange, candidate: string): boolean =>
  end === undefined ? candidate === key : candidate >= key && candidate < end

export const isWriteRequest = ({ then, otherwise }: Request): boolean =>
  [...then, ...otherwise].some(({ type }) => type !== 'get')

export const describeRequest = ({ compare, then, otherwise, serializable }: Request): string => {
  const condition = compare === undefined ? '' : `if mod(${compare.key})=${compare.modRevision} `
  const rest = otherwise.length === 0 ? '' : ` else ${otherwise.map(describeAction).join(', ')}`
  return `${serializable ? 'serializable ' : ''}${condition}${then.map(describeAction).join(', ')}${rest}`
}

const describeAction = (action: Action): string => {
  switch (action.type) {
    case 'put':
      return `put ${action.key}=${action.value}`
    case 'delete':
      return action.end === undefined ? `delete ${action.key}` : `delete [${action.key}, ${action.end})`
    case 'get': {
      const range = action.end === undefined ? action.key : `[${action.key}, ${action.end})`
      return action.revision === 0 ? `get ${range}` : `get ${range} at ${action.revision}`
    }
  }
}

export const describeOperation = (operation: Operation): string => {
  const { id, client, member, request, invokedMs, returnedMs, answer, failure } = operation
  const end =
    answer === undefined
      ? `no answer (${failure ?? 'still open'})`
      : `revision ${answer.revision}${answer.succeeded ? '' : ', compare failed'}, returned ${returnedMs.toFixed(1)}`
  return `#${id} ${client} at ${member}: ${describeRequest(request)}; invoked ${invokedMs.toFixed(1)}, ${end}`
}
