// Values as text. This is a script of its own, with the table of Kubernetes' fields, which the page loads when the first
// key is opened. Decoding in the browser costs the member nothing, and needs no check beside that of the Range.

import { describeValue, frameOf, isOfKubernetes } from '../../kubernetes/index.js'
import { valueText } from './key-text.js'
import { inflateAhead } from './node-stand-ins.js'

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
  const frame = frameOf(valueBytes)
  if (frame?.isDeflated === true) await inflateAhead(frame.body, frame.objectBytes)
  const { format, text } = await describeValue(keyBytes, valueBytes, { showSecrets: false })
  if (format !== 'binary')
    return { masked: text, open: (await describeValue(keyBytes, valueBytes, { showSecrets: true })).text }
  const open = valueText(value)
  return { masked: isOfKubernetes(keyBytes, valueBytes) ? text : open, open }
}
