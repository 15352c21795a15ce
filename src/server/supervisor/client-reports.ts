// Passes the reports of the program's client to the log of `startMember`, which has no `onEvent`.

import type { ClientEvent } from '../../client/index.ts'
import type { Log } from './log.ts'

/** Leaves out the events about connections, which every deployment causes. */
export const logReports =
  (log: Log) =>
  (event: ClientEvent): void => {
    if ('level' in event) log({ level: event.level, message: event.message, fields: { event: event.type } })
  }
