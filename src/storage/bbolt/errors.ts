/**
 * Thrown for a bbolt file, or a row in it, that is corrupt. The message names the file, the location (a page, or a
 * bucket and key) and the cause.
 */
export class BboltCorrupt extends Error {
  override readonly name = 'BboltCorrupt'
  readonly path: string
  readonly location: string

  constructor(path: string, location: string, what: string, cause?: unknown) {
    super(`${path}: ${location}: ${what}`, { cause })
    this.path = path
    this.location = location
  }
}
