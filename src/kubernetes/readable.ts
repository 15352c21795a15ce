// Turns stored values into text for people. The bundle keeps this file and its imports out of a plain start.

import { isUtf8 } from 'node:buffer'
import { keyOf, valueText } from '../base/index.js'
import { MalformedMessage } from '../proto/index.js'
import { decodeJson } from './json.js'
import { readMetadata } from './metadata.js'
import { decodeProtobuf } from './protobuf.js'
import { isSecret, maskOf, maskSecret } from './secrets.js'
import { makeAsServed } from './served.js'
import { Budget, type Mapping, TooComplex } from './tree.js'
import { bufferOf, isEncrypted, readEnvelope } from './wire.js'
import { yamlOf } from './yaml.js'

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

/** The API server's mark on a value that it encrypted: provider, version and the name of the key. */
const PROVIDER = /^k8s:enc:(\w+:v\d+:[ -9;-~]*):/
const MARK_BYTES_MAX = 256
const SECRETS_PREFIX = '/registry/secrets/'

export function describeValue(key: Uint8Array, value: Uint8Array, options: DescribeOptions): Description {
  if (isEncrypted(value)) {
    const provider = PROVIDER.exec(keyOf(value.subarray(0, MARK_BYTES_MAX)))?.[1]
    return { format: 'encrypted', text: `(encrypted by the API server${provider ? ` with ${provider}` : ''})` }
  }
  // A corrupt Secret is still a secret.
  const hasSecretKey = keyOf(key).startsWith(SECRETS_PREFIX)
  try {
    const object = decodeObject(value)
    if (object !== undefined) {
      if (!options.showSecrets && (hasSecretKey || isSecret(object))) maskSecret(object)
      return { format: 'kubernetes', text: objectText(object, options.modRevision) }
    }
  } catch (error) {
    if (error instanceof TooComplex)
      return { format: 'binary', text: '(a Kubernetes object that is too large or too deeply nested to show)' }
    if (!(error instanceof MalformedMessage)) throw error
  }
  if (!isUtf8(value) || value.includes(0)) return { format: 'binary', text: '(binary value)' }
  const isMasked = !options.showSecrets && hasSecretKey && value.length > 0
  return { format: 'text', text: isMasked ? maskOf(value) : valueText(value) }
}

/** @throws MalformedMessage TooComplex */
function decodeObject(value: Uint8Array): Mapping | undefined {
  const envelope = readEnvelope(value)
  if (envelope !== undefined) return decodeProtobuf(envelope)
  return readMetadata(value) && (decodeJson(bufferOf(value).toString(), new Budget()) as Mapping)
}

function objectText(object: Mapping, modRevision: number | undefined): string {
  const metadata = object.get('metadata')
  if (metadata instanceof Map) {
    metadata.delete('managedFields')
    if (modRevision !== undefined) metadata.set('resourceVersion', String(modRevision))
  }
  makeAsServed(object)
  return yamlOf(object)
}
