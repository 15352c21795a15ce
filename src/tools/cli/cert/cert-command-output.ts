// Collects the output of a run, which is printed only once its files are written.

import { validityText } from './authority.ts'
import type { CertKeyPair } from './directory.ts'

export class CertCommandOutput {
  readonly #nowMs: number
  readonly #lines: string[] = []
  readonly #warnings: string[] = []

  constructor(nowMs: number) {
    this.#nowMs = nowMs
  }

  line(text: string): void {
    this.#lines.push(`${text}\n`)
  }

  /** Adds a line that ends with the validity of a certificate. */
  pair(text: string, { certificate }: CertKeyPair): void {
    this.line(`${text}, ${validityText(certificate, this.#nowMs)}`)
  }

  warn(...texts: readonly string[]): void {
    this.#warnings.push(...texts.map((text) => `Warning: ${text}\n`))
  }

  print(): void {
    process.stdout.write(this.#lines.join(''))
    process.stderr.write(this.#warnings.join(''))
  }
}
