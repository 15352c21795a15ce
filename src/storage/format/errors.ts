/**
 * Thrown when the log or a snapshot file on disk is corrupt. The message names the file and, inside a log, the byte
 * offset.
 */
export class WalCorrupt extends Error {
  override readonly name = 'WalCorrupt'
  readonly path: string
  readonly offset: number | undefined

  constructor(path: string, what: string, offset?: number) {
    super(offset === undefined ? `${path}: ${what}` : `${path}: ${what} at offset ${offset}`)
    this.path = path
    this.offset = offset
  }
}

/** Thrown for a record that cannot be decoded. File readers turn it into `WalCorrupt`, which adds the location. */
export class MalformedRecord extends Error {
  override readonly name = 'MalformedRecord'
}
