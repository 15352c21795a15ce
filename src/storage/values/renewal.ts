// Re-encrypts rows that have an older data key. Works on stored rows, below the encrypting layer (sealed-rows.ts).

import { equalBytes } from '../../base/index.ts'
import { type Bucket, StoreFileCorrupt, schedulerOf } from '../../env/index.ts'
import { SEALED_STORE_KEY } from '../encrypted-directory.ts'
import type { Row } from './file-format.ts'
import {
  HINT_SEAL_CONTEXT,
  SEAL_ROW_COST_BYTES,
  type SealedRowsParts,
  STEP_BYTES,
  rowSealContext,
  joinLengthPrefixed,
  splitLengthPrefixed,
} from './sealed-rows.ts'

type KeyRenewalParts = Pick<SealedRowsParts, 'clock' | 'directory' | 'sealer'>

export class KeyRenewal {
  readonly #parts: KeyRenewalParts

  constructor(parts: KeyRenewalParts) {
    this.#parts = parts
  }

  /**
   * Reports whether `sealed` was encrypted with an older data key. A row and its hint always have the same data key.
   */
  isStale(sealed: Uint8Array): boolean {
    return this.#parts.sealer.isStale?.(sealed) ?? false
  }

  /**
   * Returns `rows` encrypted with the newest data key. A row that has this key already is returned as the same object.
   * So is the row `SEALED_STORE_KEY`, which must be renewed last (sealed-rows.ts).
   * @throws StoreFileCorrupt
   */
  async renew(bucket: Bucket, rows: readonly Row[]): Promise<Row[]> {
    const result: Row[] = []
    let stepBytes = 0
    for (const row of rows) {
      const renewed = this.#renewRow(bucket, row)
      result.push(renewed)
      if (renewed === row || (stepBytes += 2 * (SEAL_ROW_COST_BYTES + row.value.length)) < STEP_BYTES) continue
      stepBytes = 0
      await schedulerOf(this.#parts.clock).pause('background')
    }
    return result
  }

  #renewRow(bucket: Bucket, row: Row): Row {
    const { key } = row
    const [hint, value] = bucket === 'key' ? splitLengthPrefixed(row.value) : [undefined, row.value]
    if (!this.isStale(value) || (bucket === 'meta' && equalBytes(key, SEALED_STORE_KEY))) return row
    const sealed = this.#sealAgain(value, rowSealContext(bucket, key))
    return {
      key,
      value: hint === undefined ? sealed : joinLengthPrefixed(this.#sealAgain(hint, HINT_SEAL_CONTEXT), sealed),
    }
  }

  #sealAgain(sealed: Uint8Array, context: Uint8Array): Uint8Array {
    const { sealer, directory } = this.#parts
    const plain = sealer.open(sealed, context, directory)
    if (plain === undefined) throw new StoreFileCorrupt(directory, 'an encrypted row fails authentication')
    return sealer.seal(plain, context)
  }
}
