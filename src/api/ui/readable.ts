// Values as text. This is a script of its own, with the table of Kubernetes' fields, which the page loads when the first
// key is opened. Decoding in the browser costs the member nothing, and needs no check beside that of the Range.

import { describeValue, readMetadata } from '../../kubernetes/index.js'
import { valueText } from './key-text.js'

export { diffLines } from '../../kubernetes/index.js'

export interface ReadableValue {
  /** Text with secrets masked. */
  readonly masked: string
  /** The same as `masked` if the value has no secrets. */
  readonly open: string
}

const arrayOf = (bytes: string): Uint8Array => Uint8Array.from(bytes, (byte) => byte.charCodeAt(0))

export async function readable(key: string, value: string): Promise<ReadableValue> {
  const [keyBytes, valueBytes] = [arrayOf(key), arrayOf(value)]
  const { format, text } = await describeValue(keyBytes, valueBytes, { showSecrets: false })
  if (format !== 'binary')
    return { masked: text, open: (await describeValue(keyBytes, valueBytes, { showSecrets: true })).text }
  // An object that cannot be decoded may be a Secret.
  const isObject = value.startsWith('k8s\0') || key.startsWith('/registry/secrets/') || readMetadata(valueBytes)
  const open = valueText(value)
  return { masked: isObject ? text : open, open }
}
