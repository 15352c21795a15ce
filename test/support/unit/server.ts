// Helpers of this directory's tests.

import type { LogFields, Logger } from '#src/env/index.ts'

export interface WrittenLine {
  readonly level: string
  readonly message: string
  readonly fields: LogFields
}

/** Logger that records its lines. Errors are recorded as their text. */
export const recordingLogger = (debugEnabled = false): { logger: Logger; lines: WrittenLine[] } => {
  const lines: WrittenLine[] = []
  const write =
    (level: string) =>
    (message: string, fields: LogFields = {}): void => {
      const texts = Object.entries(fields).map(([name, value]) => [
        name,
        value instanceof Error ? value.message : value,
      ])
      lines.push({ level, message, fields: Object.fromEntries(texts) as LogFields })
    }
  const logger = {
    debugEnabled,
    debug: write('debug'),
    info: write('info'),
    warn: write('warn'),
    error: write('error'),
  }
  return { logger, lines }
}

/** Creates a record from some of its fields. */
export const make = <T extends object>(Record: new () => T, fields: Partial<T> = {}): T =>
  Object.assign(new Record(), fields)

export const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1')
