// The fields of a line that tell how its call ended.

import { Code, type Status } from '../../env/index.js'
import { errors } from '../../proto/index.js'
import { ascii } from './line-writer.js'
import { field } from './line.js'

export interface AuditOutcome {
  /** Whether the caller was not identified or lacked a permission. */
  readonly isDenied: boolean
  /** Whether the call failed, but its entry may be in the log. */
  readonly mayTakeEffect: boolean
  readonly fields: Uint8Array
  /** Replaces this outcome if the caller has no account: the user that was not found is then the caller. */
  readonly withoutAccount?: AuditOutcome
}

export const OK: AuditOutcome = { isDenied: false, mayTakeEffect: false, fields: ascii(',"outcome":"ok"') }

/** Errors that deny access. Compared by text, because Lock, Election and Watch pass on only the text of an error. */
const DENIALS = [
  errors.permissionDenied,
  errors.userNameEmpty,
  errors.invalidAuthToken,
  errors.authRevisionOld,
  errors.authFailed,
  errors.noPasswordUser,
]
const UNDECIDED = [
  errors.timeout,
  errors.timeoutLeaderFailure,
  errors.timeoutConnectionLost,
  errors.stopped,
  errors.noSpace,
]
/** Error texts that may be logged. Other texts may quote the request, and so a value or a password. */
const FIXED_TEXTS: ReadonlySet<string> = new Set(Object.values(errors).map(({ message }) => message))
const CODE_NAMES: ReadonlyMap<number, string> = new Map(Object.entries(Code).map(([name, code]) => [code, name]))

export function outcomeOf(status: Status | undefined): AuditOutcome {
  if (status === undefined || status.code === Code.ok) return OK
  const { code, message } = status
  const outcome = failure(code, FIXED_TEXTS.has(message) ? message : undefined)
  return message === errors.userNotFound.message
    ? { ...outcome, withoutAccount: failure(code, message, true) }
    : outcome
}

/** Returns the outcome of a watcher that was canceled at its creation. All reasons are fixed texts. */
export function refusedWatch(reason: string): AuditOutcome {
  return denialIn(reason) ?? failure(Code.canceled, reason)
}

/** Returns the outcome for the text of an error, if that ends with a denial. */
export function denialIn(text: string): AuditOutcome | undefined {
  const denial = DENIALS.find(({ message }) => text.endsWith(message))
  return denial && outcomeOf(denial)
}

function failure(
  code: Code,
  text: string | undefined,
  isDenied = DENIALS.some(({ message }) => message === text),
): AuditOutcome {
  const cause = field('code', CODE_NAMES.get(code)) + field('error', text)
  const mayTakeEffect = UNDECIDED.some(({ message }) => message === text)
  return { isDenied, mayTakeEffect, fields: ascii(field('outcome', isDenied ? 'denied' : 'failed') + cause) }
}
