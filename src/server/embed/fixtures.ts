// Loads and dumps keys and values as an object of strings, binary ones included.

import { isUtf8 } from 'node:buffer'
import type { EtcdClient } from '../../client/index.js'
import type { Fixture } from './api.js'

const BASE64 = 'base64:'
/** Concurrent puts. */
const AT_ONCE = 500

export const load = async (client: EtcdClient, fixture: Fixture): Promise<void> => {
  const pairs = Object.entries(fixture).map(([key, value]) => [bytesIn(key), bytesIn(value)] as const)
  for (let i = 0; i < pairs.length; i += AT_ONCE) {
    await Promise.all(pairs.slice(i, i + AT_ONCE).map(([key, value]) => client.put(key, value)))
  }
}

export const dump = async (client: EtcdClient, prefix = ''): Promise<Record<string, string>> => {
  const found = await client.getAll(prefix)
  return Object.fromEntries(found.map(({ keyBytes, valueBytes }) => [textFor(keyBytes), textFor(valueBytes)]))
}

const textFor = (bytes: Uint8Array): string => {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const text = buffer.toString('utf8')
  return isUtf8(buffer) && !text.startsWith(BASE64) ? text : BASE64 + buffer.toString('base64')
}

/** @throws TypeError */
const bytesIn = (text: unknown): string | Uint8Array => {
  if (typeof text !== 'string') throw new TypeError(`fixtures hold texts, and bytes as ${BASE64} and their base64`)
  if (!text.startsWith(BASE64)) return text
  const bytes = Buffer.from(text.slice(BASE64.length), 'base64')
  if (bytes.toString('base64') !== text.slice(BASE64.length)) throw new TypeError(`no base64: ${text}`)
  return bytes
}
