// Reads the audit file of a server, without the product's reader.
import { readFileSync } from 'node:fs'
import type { AuditLine } from '#src/telemetry/audit/index.ts'
import { waitFor } from './wait.ts'

/**
 * Parses all complete lines.
 * @throws for a corrupt one
 */
export const auditLinesIn = (text: string): AuditLine[] =>
  text
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line) as AuditLine)

export class AuditFile {
  readonly path: string
  readonly flag: string
  #taken = 0

  constructor(directory: string) {
    this.path = `${directory}/audit.log`
    this.flag = `--quorate-audit-output=${this.path}`
  }

  get text(): string {
    return readFileSync(this.path, 'latin1')
  }

  /** Waits for a line that `isLast` accepts, and returns the new lines up to it. */
  async until(isLast: (line: AuditLine, i: number) => boolean): Promise<AuditLine[]> {
    const probe = (): AuditLine[] | false => {
      const lines = auditLinesIn(this.text).slice(this.#taken)
      const last = lines.findIndex(isLast)
      return last >= 0 && lines.slice(0, last + 1)
    }
    const lines = await waitFor('audit line', probe, { detail: () => this.text.slice(-2000) })
    this.#taken += lines.length
    return lines
  }

  next(count: number): Promise<AuditLine[]> {
    return this.until((_, i) => i === count - 1)
  }
}
