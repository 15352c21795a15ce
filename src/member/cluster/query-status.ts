// Converts statuses to and from the outcome of a peer query (`QueryStatus`).

import type { Status } from '../../env/index.ts'
import { errors, quoratepeer } from '../../proto/index.ts'

const { QueryCode, QueryStatus } = quoratepeer

const BY_TEXT: ReadonlyMap<string, Status> = new Map(
  Object.values(errors).map((status): [string, Status] => [status.message, status]),
)

/** Encodes a status; undefined means success. `notFound` is the error that this query reports as `NOT_FOUND`. */
export function queryStatus(
  status: (Status & { readonly rootSalt?: string }) | undefined,
  notFound?: Status,
): quoratepeer.QueryStatus {
  const message = new QueryStatus()
  message.code = codeOf(status, notFound)
  if (status !== undefined) {
    message.grpcCode = status.code
    message.error = status.message
    message.rootSalt = status.rootSalt ?? ''
  }
  return message
}

function codeOf(status: Status | undefined, notFound: Status | undefined): quoratepeer.QueryCode {
  switch (status) {
    case undefined:
      return QueryCode.OK
    case notFound:
      return QueryCode.NOT_FOUND
    case errors.notLeader:
    case errors.notPrimaryLessor:
    case errors.leaderChanged:
    // A stopping leader also reports NOT_LEADER, so that the caller asks the next one.
    case errors.stopped:
      return QueryCode.NOT_LEADER
    case errors.timeoutWaitAppliedIndex:
      return QueryCode.APPLY_TIMEOUT
    default:
      return QueryCode.REFUSED
  }
}

/**
 * Decodes an outcome. `again` means that the queried member cannot answer, or not yet. Known errors are returned as the
 * objects in `errors`, so that callers can compare them by identity.
 */
export function readQueryStatus(
  message: quoratepeer.QueryStatus | undefined,
  notFound: Status,
): 'ok' | 'again' | Status {
  switch (message?.code) {
    case undefined:
    case QueryCode.OK:
      return 'ok'
    case QueryCode.NOT_FOUND:
      return notFound
    case QueryCode.NOT_LEADER:
    case QueryCode.APPLY_TIMEOUT:
      return 'again'
    default:
      return BY_TEXT.get(message!.error) ?? asStatus(message!)
  }
}

const asStatus = ({ grpcCode, error }: quoratepeer.QueryStatus): Status => ({
  code: CODES.find((code) => code === grpcCode) ?? 2,
  message: error,
})

const CODES: readonly Status['code'][] = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16]
