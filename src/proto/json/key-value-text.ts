// Converts encoded KeyValues straight to JSON, without decoding each into an object: a response may hold thousands.

import { EMPTY_BYTES, NO_LEASE, bufferOf } from '../../base/index.ts'
import { KeyValueView } from '../key-value.ts'

/** Reused by all calls, and emptied after each, so that it keeps no response in memory. */
const pair = new KeyValueView()

/**
 * Returns the JSON of one encoded mvccpb.KeyValue.
 * @throws MalformedMessage
 */
export function keyValueText(bytes: Uint8Array): string {
  const content = bufferOf(bytes)
  const { keyStart, keyEnd, createRevision, modRevision, version, valueStart, valueEnd, lease } = pair.load(bytes)
  pair.load(EMPTY_BYTES)
  let out = ''
  if (keyEnd > keyStart) out = `{"key":"${content.toString('base64', keyStart, keyEnd)}"`
  if (createRevision !== 0) out += `${lead(out)}"create_revision":"${createRevision}"`
  if (modRevision !== 0) out += `${lead(out)}"mod_revision":"${modRevision}"`
  if (version !== 0) out += `${lead(out)}"version":"${version}"`
  if (valueEnd > valueStart) out += `${lead(out)}"value":"${content.toString('base64', valueStart, valueEnd)}"`
  if (lease !== NO_LEASE) out += `${lead(out)}"lease":"${lease}"`
  return out === '' ? '{}' : out + '}'
}

const lead = (out: string): string => (out === '' ? '{' : ',')
