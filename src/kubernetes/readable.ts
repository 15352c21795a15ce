// Turns stored values into text for people. The bundle keeps this file and its imports out of a plain start.

import { isUtf8 } from 'node:buffer'
import { valueText } from '../base/index.js'
import { readMetadata } from './metadata.js'

export { diffLines } from './diff.js'

export interface DescribeOptions {
  readonly showSecrets: boolean
  /** Mod revision of the key, which Kubernetes shows as `resourceVersion`. */
  readonly modRevision?: number
}

export interface Description {
  readonly format: 'kubernetes' | 'encrypted' | 'text' | 'binary'
  /** YAML without a final line break, the text itself, or a remark in parentheses. */
  readonly text: string
}

export function describeValue(_key: Uint8Array, value: Uint8Array, _options: DescribeOptions): Description {
  const metadata = readMetadata(value)
  if (metadata !== undefined) return { format: 'kubernetes', text: valueText(Buffer.from(`kind: ${metadata.kind}`)) }
  if (isUtf8(value) && !value.includes(0)) return { format: 'text', text: valueText(value) }
  return { format: 'binary', text: '(binary value)' }
}
