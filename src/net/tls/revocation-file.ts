// A revocation list in a file (DER). It is decoded once after each change, a slice in each turn of the event loop.

import { statSync } from 'node:fs'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { asError } from '../../base/index.js'
import { MalformedDer, serialsIn } from '../../trust/index.js'
import { readFile, stamp } from './tls-files.js'

/** About 900,000 entries with serial numbers of 16 bytes. A larger file counts as unreadable. */
const BYTES_MAX = 32 * 1024 * 1024
/** Entries decoded in one turn: a few milliseconds. */
const SLICE_ENTRIES = 2000

interface Version {
  readonly stamp: string
  readonly serials: Set<string>
  /** Resolves when `serials` is complete, or `error` is set. */
  decoded: Promise<void> | undefined
  error: Error | undefined
}

export class RevocationFile {
  readonly path: string
  #version: Version | undefined

  constructor(path: string) {
    this.path = path
  }

  /**
   * Returns the serial numbers (lower-case hex) of the file as it is now.
   * @throws with Go's text when it is missing or malformed: etcd then refuses every client.
   */
  async serials(): Promise<ReadonlySet<string>> {
    for (;;) {
      const version = this.#current()
      await version.decoded
      if (version.error !== undefined) throw version.error
      if (version === this.#version) return version.serials
    }
  }

  /** Returns why the file cannot be used. A fault after the first slice of entries shows once it has been reached. */
  problem(): string | undefined {
    try {
      return this.#current().error?.message
    } catch (error) {
      return asError(error).message
    }
  }

  /** A failure to read the file is not remembered, since it may pass without a change. */
  #current(): Version {
    const now = stamp(this.path)
    if (this.#version?.stamp === now) return this.#version
    if (statSync(this.path).size > BYTES_MAX) throw new Error(`${this.path} is larger than ${BYTES_MAX} bytes`)
    const der = readFile(this.path)
    const version: Version = { stamp: now, serials: new Set(), decoded: undefined, error: undefined }
    this.#version = version
    version.decoded = this.#decode(der, version)
    return version
  }

  /** Gives up when the file is replaced meanwhile. */
  async #decode(der: Buffer, version: Version): Promise<void> {
    try {
      let count = 0
      for (const serial of serialsIn(der)) {
        version.serials.add(serial)
        if (++count % SLICE_ENTRIES !== 0) continue
        await nextTurn()
        if (version !== this.#version) return
      }
    } catch (error) {
      version.serials.clear()
      version.error =
        error instanceof MalformedDer ? new Error('x509: malformed crl', { cause: error }) : asError(error)
    }
  }
}
