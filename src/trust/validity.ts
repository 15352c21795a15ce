// Says why a certificate is not valid at some time, in the same words for handshakes, logs and commands.

import type { X509Certificate } from 'node:crypto'

/** Returns `expired at TIME` or `is not valid before TIME`; undefined while the certificate is valid. */
export const certificateValidityProblem = (
  { validFrom, validTo }: X509Certificate,
  nowMs: number,
): string | undefined => validityPeriodProblem(Date.parse(validFrom), Date.parse(validTo), nowMs)

/** Like `certificateValidityProblem`, for decoded times. */
export function validityPeriodProblem(notBeforeMs: number, notAfterMs: number, nowMs: number): string | undefined {
  if (nowMs > notAfterMs) return `expired at ${timeText(notAfterMs)}`
  return nowMs < notBeforeMs ? `is not valid before ${timeText(notBeforeMs)}` : undefined
}

const timeText = (ms: number): string => new Date(ms).toISOString().replace('.000', '')
