// Loads and dumps keys and values as an object of strings, binary ones included.

import { isUtf8 } from 'node:buffer'
import { bufferOf } from '../../base/index.ts'
import type { EtcdClient } from '../../client/index.ts'
import type { Fixture } from './api.ts'

const BASE64 = 'base64:'
const PUTS_IN_FLIGHT = 500

export const load = async (client: EtcdClient, fixture: Fixture): Promise<void> => {
  const pairs = Object.entries(fixture).map(([key, value]) => [fromFixtureText(key), fromFixtureText(value)] as const)
  for (let i = 0; i < pairs.length; i += PUTS_IN_FLIGHT) {
    await Promise.all(pairs.slice(i, i + PUTS_IN_FLIGHT).map(([key, value]) => client.put(key, value)))
  }
}

export const dump = async (client: EtcdClient, prefix = ''): Promise<Record<string, string>> => {
  const found = await client.getAll(prefix)
  return Object.fromEntries(
    found.map(({ keyBytes, valueBytes }) => [toFixtureText(keyBytes), toFixtureText(valueBytes)]),
  )
}

const toFixtureText = (bytes: Uint8Array): string => {
  const buffer = bufferOf(bytes)
  const text = buffer.toString('utf8')
  return isUtf8(buffer) && !text.startsWith(BASE64) ? text : BASE64 + buffer.toString('base64')
}

/** @throws TypeError for anything but a string, and for invalid base64 */
const fromFixtureText = (text: unknown): string | Uint8Array => {
  if (typeof text !== 'string') throw new TypeError(`fixtures hold strings; write bytes as ${BASE64}DATA`)
  if (!text.startsWith(BASE64)) return text
  const bytes = Buffer.from(text.slice(BASE64.length), 'base64')
  if (bytes.toString('base64') !== text.slice(BASE64.length)) throw new TypeError(`invalid base64: ${text}`)
  return bytes
}
