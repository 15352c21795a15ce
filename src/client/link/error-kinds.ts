// The one table that says which errors an operation outlasts: `lead`, locks, watches, maps and renewals all ask it.
//
// The further an operation has come, the more it outlasts. A first attempt fails early, so that its caller learns of a
// mistake. Once the server has accepted the operation, the same error means that something has changed, and an operator
// can change it back.

import { type ErrorCode, EtcdError } from '../api/call-api.ts'

/**
 * A learner returns this error before it executes the request. A member that has lost its data is a learner for a
 * while.
 */
export const LEARNER_ERROR_MESSAGE = 'etcdserver: rpc not supported for learner'
/** Raft returns this error for a request that it has not appended, as while its leader hands over. */
export const PROPOSAL_DROPPED = 'raft proposal dropped'

export type ErrorKind =
  /** No server can serve right now. */
  | 'outage'
  /** A stream was cut or a call throttled. Proxies end long streams with almost any code. */
  | 'interruption'
  /** The member serves no call of this client: it is a learner, or the password has changed. */
  | 'shut out'
  | 'denied'
  | 'too large'
  /** A lease or a lock's key has ended. */
  | 'gone'
  /** A compaction or a restore has removed changes. */
  | 'history lost'
  | 'refusal'

/** Texts decide before codes, because etcd sends these errors with codes that say something else. */
const BY_TEXT: readonly (readonly [RegExp, ErrorKind])[] = [
  // A link logs in again for an outdated token, but only once per call, so callers can still get these.
  [/invalid auth token|revision of auth store is old/, 'outage'],
  [/^raft proposal dropped$|^not a primary lessor$/, 'outage'],
  [/too many requests/, 'interruption'],
  [/not supported for learner|etcdserver: not capable|authentication failed|user name is empty/, 'shut out'],
  [/larger than max|too large/, 'too large'],
]

const BY_CODE: Readonly<Record<ErrorCode, ErrorKind>> = {
  UNAVAILABLE: 'outage',
  DEADLINE_EXCEEDED: 'outage',
  ABORTED: 'interruption',
  CANCELLED: 'interruption',
  INTERNAL: 'interruption',
  RESOURCE_EXHAUSTED: 'interruption',
  UNKNOWN: 'interruption',
  PERMISSION_DENIED: 'denied',
  NOT_FOUND: 'gone',
  DATA_LOSS: 'history lost',
  OUT_OF_RANGE: 'history lost',
  ALREADY_EXISTS: 'refusal',
  FAILED_PRECONDITION: 'refusal',
  INVALID_ARGUMENT: 'refusal',
  UNAUTHENTICATED: 'refusal',
  UNIMPLEMENTED: 'refusal',
}

const PASSING = {
  /** The first requests of a lock or an observer, renewals by hand, and the work of `lead`. */
  first: ['outage'],
  /** A watch that the server has not confirmed yet, and the first campaign of `lead`. */
  opening: ['outage', 'interruption'],
  /** An operation that the server has accepted, or that has outlasted an error. A program's watch stays here. */
  started: ['outage', 'interruption', 'shut out'],
  /** An operation whose permissions were once enough, and that no caller would start again: a map, a queue's key. */
  patient: ['outage', 'interruption', 'shut out', 'denied'],
} as const satisfies Record<string, readonly ErrorKind[]>

export type Stage = keyof typeof PASSING

/** Anything but an `EtcdError` is a `refusal`. */
export const kindOf = (error: unknown): ErrorKind => {
  if (!(error instanceof EtcdError)) return 'refusal'
  const kind = BY_CODE[error.code]
  // The text of a connection failure may quote anything, such as a proxy's "authentication failed".
  return kind === 'outage' ? kind : (BY_TEXT.find(([text]) => text.test(error.message))?.[1] ?? kind)
}

/** Tells whether an operation at `stage` tries again after `error`. */
export const passes = (error: unknown, stage: Stage): boolean =>
  (PASSING[stage] as readonly ErrorKind[]).includes(kindOf(error))

/** Tells whether the same call may succeed later without intervention. */
export const isTransient = (error: unknown): error is EtcdError => passes(error, 'first')

/** Tells whether the reader has to read the keys again. */
export const isHistoryLost = (error: unknown): boolean => kindOf(error) === 'history lost'

/** Like `passes`, for `lead`. A new campaign depends on no earlier lease, key or revision. */
export const campaignPasses = (error: unknown, stage: Stage): boolean =>
  passes(error, stage) || isHistoryLost(error) || kindOf(error) === 'gone'

/** Tells whether an error that passes may last until an operator acts, so that the program should hear of it. */
export const needsOperator = (error: unknown): boolean => ['shut out', 'denied'].includes(kindOf(error))

const NOT_EXECUTED: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'FAILED_PRECONDITION',
  'INVALID_ARGUMENT',
  'NOT_FOUND',
  'PERMISSION_DENIED',
  'UNAUTHENTICATED',
])

/** Tells whether a write surely had no effect. NOSPACE is no proof: the write that exceeds the quota is applied. */
export const wasNotExecuted = (error: unknown): boolean =>
  error instanceof EtcdError && (NOT_EXECUTED.has(error.code) || error.message === PROPOSAL_DROPPED)
