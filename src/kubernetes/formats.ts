// Recognises values that Kubernetes wrote, even if they cannot be decoded.

import { keyOf } from '../base/index.ts'
import { decompressed, isCompressed } from './compression.ts'
import { readMetadata } from './metadata.ts'
import { isEncrypted, isProtobuf, startsWith } from './wire.ts'

/** The tag of self-described CBOR (RFC 8949, section 3.4.6), which other programs use too. */
const CBOR_TAG = Uint8Array.of(0xd9, 0xd9, 0xf7)

const isCbor = (value: Uint8Array): boolean => startsWith(value, CBOR_TAG) && keyOf(value).includes('apiVersion')

/** Whether a value starts with one of the API server's magic prefixes. JSON objects have none. Does not decompress. */
export const hasKubernetesMagic = (value: Uint8Array): boolean =>
  isEncrypted(value) || isProtobuf(value) || isCompressed(value) || isCbor(value)

/** Says why a value that passes `hasKubernetesMagic` cannot be decoded. The result is worded to follow "it is". */
export function whyUnreadable(value: Uint8Array): string {
  if (isEncrypted(value)) return 'encrypted'
  const content = decompressed(value)
  if (isCbor(content)) return 'stored as CBOR'
  return isCompressed(content) ? 'compressed in an unknown way, or corrupt' : 'corrupt'
}

export const isSecretKey = (key: Uint8Array): boolean => keyOf(key).includes('/registry/secrets/')

/** Whether a value is a Kubernetes object or may be a Secret. Its raw bytes are then shown only on request. */
export const isKubernetesValue = (key: Uint8Array, value: Uint8Array): boolean =>
  hasKubernetesMagic(value) || isSecretKey(key) || readMetadata(value) !== undefined
