// The status report that a backup archiver sends as a header with each of its MemberList calls. etcd and older releases
// ignore it. Members show it without a login, so it contains no path and no error text. It gives ages instead of
// timestamps, because clocks differ.
//
//   quorate-backup: archive=1f2e3d4c lag-ms=1200 reasons=log_failed,behind
//
// `quorate backup dismiss` uses the same header, and so needs the same permission.
//
//   quorate-backup: dismiss=1f2e3d4c

export const REPORT_HEADER = 'quorate-backup'

export interface ArchiverReport {
  /** Hash of the archive's location: eight hexadecimal digits. */
  readonly archive: string
  /** Time since the archive was last complete; undefined until this run of the archiver has caught up. */
  readonly lagMs: number | undefined
  /** Codes of what does not work: `behind`, or a `reason` of quorate_backup_failing. */
  readonly reasons: readonly string[]
}

/**
 * Marks an archive that the operator has dismissed, as the only entry of `reasons`. It is not a separate field, so that
 * members of 0.9.0 pass it on intact.
 */
export const DISMISSED = 'dismissed'
/** An archiver that has reported within this time counts as running, and cannot be dismissed. */
export const ARCHIVER_ALIVE_MS = 60_000

export const isDismissed = ({ reasons }: Pick<ArchiverReport, 'reasons'>): boolean => reasons.includes(DISMISSED)

export const dismissalText = (archive: string): string => `dismiss=${archive}`

/** Returns the archive ID of a `dismiss=ID` header; undefined for any other text. */
export const parseDismissal = (text: string): string | undefined => /^dismiss=([0-9a-f]{8})$/.exec(text)?.[1]

/** Matches a report. It allows trailing text, so that later releases can append fields. */
const REPORT = /^archive=([0-9a-f]{8}) lag-ms=(\d{0,15}) reasons=([a-z_,]{0,128})(?: |$)/

export const reportText = ({ archive, lagMs, reasons }: ArchiverReport): string =>
  `archive=${archive} lag-ms=${lagMs === undefined ? '' : Math.round(lagMs)} reasons=${reasons.join()}`

/** Returns undefined for a malformed text. */
export function parseReport(text: string): ArchiverReport | undefined {
  const [, archive, lag, reasons = ''] = REPORT.exec(text) ?? []
  if (archive === undefined) return undefined
  return { archive, lagMs: lag === '' ? undefined : Number(lag), reasons: reasons.split(',').filter(Boolean) }
}
