// The fields of a line that tell how its call ended.

import { Code, type Status } from '../../env/index.ts'
import { errors } from '../../proto/index.ts'
import { ascii } from './line-writer.ts'
import { jsonFieldText } from './line.ts'

export interface AuditOutcome {
  /** Whether the caller was not identified or lacked a permission. */
  readonly isDenied: boolean
  /** Whether the call failed, but its write may be in the Raft log and still be applied. */
  readonly mayTakeEffect: boolean
  readonly fields: Uint8Array
  /** Outcome to use instead if the caller has no account. "User not found" then means the caller, and is a denial. */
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

export function auditOutcomeOf(status: Status | undefined): AuditOutcome {
  if (status === undefined || status.code === Code.ok) return OK
  const { code, message } = status
  const outcome = failure(code, FIXED_TEXTS.has(message) ? message : undefined)
  return message === errors.userNotFound.message
    ? { ...outcome, withoutAccount: failure(code, message, true) }
    : outcome
}

/** Returns the outcome of a watch that was rejected. `reason` is always a fixed text, so it is safe to log. */
export function refusedWatchOutcome(reason: string): AuditOutcome {
  return deniedOutcomeOf(reason) ?? failure(Code.canceled, reason)
}

/** Returns the outcome `denied` if an error's text ends with one of `DENIALS`; otherwise undefined. */
export function deniedOutcomeOf(text: string): AuditOutcome | undefined {
  const denial = DENIALS.find(({ message }) => text.endsWith(message))
  return denial && auditOutcomeOf(denial)
}

function failure(
  code: Code,
  text: string | undefined,
  isDenied = DENIALS.some(({ message }) => message === text),
): AuditOutcome {
  const cause = jsonFieldText('code', CODE_NAMES.get(code)) + jsonFieldText('error', text)
  const mayTakeEffect = UNDECIDED.some(({ message }) => message === text)
  return { isDenied, mayTakeEffect, fields: ascii(jsonFieldText('outcome', isDenied ? 'denied' : 'failed') + cause) }
}
