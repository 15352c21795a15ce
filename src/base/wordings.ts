// Words by which one part recognises the message of another, where no type can travel with it: the message comes from
// another process, or in an error of the client. Both sides use these constants. Members of earlier releases send the
// same words, so a new wording must be recognised beside the old one (wordings.test.ts).

export const WORDINGS = {
  /** Task for which a member waits in its event history while it refuses writes. */
  acceptWrites: 'accept writes',
  /** Part of the reason of that wait if space is short. Any other reason is about memory. */
  noSpace: 'NOSPACE',
  /** End of a dial error, in Go's words, if nothing listens at the port. */
  connectionRefused: 'connection refused',
  /** Part of a dial error that already includes a remedy. */
  tunnelFailed: 'the tunnel through it failed',
  /** Start of the client's error for an endpoint that it cannot connect to. The endpoint and a reason follow. */
  noConnection: 'no connection to',
  /** Two of those reasons. */
  noAnswer: 'no answer',
  proxyClosed: 'it closed the connection',
  /** Comes before the ID in a problem of an archive. */
  archive: 'archive',
} as const
