// The status with which a call ends.

/** gRPC status codes by their names. */
export const Code = {
  ok: 0,
  canceled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  alreadyExists: 6,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  aborted: 10,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  dataLoss: 15,
  unauthenticated: 16,
} as const
export type Code = (typeof Code)[keyof typeof Code]

/** The error that a client gets for a failed call. Those in proto/error-catalogue.ts are compared by identity. */
export interface Status {
  readonly code: Code
  readonly message: string
}
