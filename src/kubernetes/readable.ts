// Formats stored values for display. This file and its imports are loaded on demand, not when a server starts.

import { isUtf8 } from 'node:buffer'
import { bufferOf, keyOf, printableValue } from '../base/index.ts'
import { MalformedMessage } from '../proto/index.ts'
import { decompressed } from './compression.ts'
import { hasKubernetesMagic, isKubernetesValue, isSecretKey, whyUnreadable } from './formats.ts'
import { decodeJson } from './json.ts'
import { readMetadata } from './metadata.ts'
import { decodeProtobuf } from './protobuf.ts'
import { isSecret, secretPlaceholder, maskedSecret } from './secrets.ts'
import { convertToServedForm } from './served.ts'
import { DecodeBudget, type Mapping, TooComplex } from './decoded-value.ts'
import { isEncrypted, isProtobuf, readEnvelope } from './wire.ts'
import { yamlOf, yamlOfText } from './yaml.ts'

export { diffLines } from './diff.ts'

export interface DescribeOptions {
  readonly showSecrets: boolean
  /** Mod revision of the key, which Kubernetes shows as `resourceVersion`. */
  readonly modRevision?: number
}

export interface ValueDescription {
  readonly format: 'kubernetes' | 'encrypted' | 'text' | 'binary'
  /** YAML without a final line break, the text itself, or a remark in parentheses. */
  readonly text: string
}

/** Prefix of a value that the API server has encrypted: provider, version and the name of the key. */
const PROVIDER = /^k8s:enc:(\w+:v\d+:[ -9;-~]*):/
const MARK_BYTES_MAX = 256

export function describeValue(key: Uint8Array, value: Uint8Array, options: DescribeOptions): ValueDescription {
  if (isEncrypted(value)) {
    const provider = PROVIDER.exec(keyOf(value.subarray(0, MARK_BYTES_MAX)))?.[1]
    return { format: 'encrypted', text: `(encrypted by the API server${provider ? ` with ${provider}` : ''})` }
  }
  try {
    const object = decodeObject(decompressed(value))
    if (object !== undefined) {
      makeAsShown(object, options.modRevision)
      const isMasked = !options.showSecrets && (isSecretKey(key) || isSecret(object))
      return { format: 'kubernetes', text: yamlOf(isMasked ? maskedSecret(object) : object) }
    }
  } catch (error) {
    if (error instanceof TooComplex)
      return { format: 'binary', text: '(a Kubernetes object that is too large or too deeply nested to show)' }
    if (!(error instanceof MalformedMessage)) throw error
  }
  if (hasKubernetesMagic(value) && !isProtobuf(value))
    return { format: 'binary', text: `(a Kubernetes object that is ${whyUnreadable(value)})` }
  if (!isUtf8(value) || value.includes(0)) return { format: 'binary', text: '(binary value)' }
  return { format: 'text', text: isSecretText(key, value, options) ? secretPlaceholder(value) : printableValue(value) }
}

export function yamlOfValue(key: Uint8Array, value: Uint8Array, options: DescribeOptions): string {
  const { format, text } = describeValue(key, value, options)
  if (format === 'kubernetes') return `${text}\n`
  if (format === 'text') return yamlOfText(isSecretText(key, value, options) ? text : bufferOf(value).toString())
  return isKubernetesValue(key, value) ? `# ${text}\n` : `!!binary ${bufferOf(value).toString('base64')}\n`
}

/** Whether to mask a text under a Secret's key: even a Secret that cannot be decoded may contain secret data. */
const isSecretText = (key: Uint8Array, value: Uint8Array, { showSecrets }: DescribeOptions): boolean =>
  !showSecrets && isSecretKey(key) && value.length > 0

/** @throws MalformedMessage TooComplex */
function decodeObject(value: Uint8Array): Mapping | undefined {
  const envelope = readEnvelope(value)
  if (envelope !== undefined) return decodeProtobuf(envelope)
  return readMetadata(value) && (decodeJson(bufferOf(value).toString(), new DecodeBudget()) as Mapping)
}

function makeAsShown(object: Mapping, modRevision: number | undefined): void {
  const metadata = object.get('metadata')
  if (metadata instanceof Map) {
    metadata.delete('managedFields')
    if (modRevision !== undefined) metadata.set('resourceVersion', String(modRevision))
  }
  convertToServedForm(object)
}
