// Request metadata from header fields.

import type { CallMetadata } from '../../env/index.ts'
import { headerText } from './header-text.ts'
import type { HeaderField } from '../hpack/index.ts'

export class FieldMetadata implements CallMetadata {
  readonly fields: readonly HeaderField[]

  constructor(fields: readonly HeaderField[]) {
    this.fields = fields
  }

  /** Returns the first value of the header `name`, base64-decoded if the name ends in `-bin`. */
  get(name: string): string | undefined {
    const { fields } = this
    for (let i = 0; i < fields.length; i++) {
      const field = fields[i]!
      if (field.name !== name) continue
      return name.endsWith('-bin') ? Buffer.from(field.value, 'base64').toString('utf8') : headerText(field.value)
    }
    return undefined
  }
}
