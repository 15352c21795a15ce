import type { IncomingMessage } from 'node:http'
import { ETCD_LINK_LIMITS } from './limits.ts'

/**
 * Reads the text of a short response, without the line feed at its end. Resolves with what has arrived when the
 * connection breaks. Never rejects.
 */
export function readText(response: IncomingMessage): Promise<string> {
  return new Promise((resolve) => {
    const parts: Buffer[] = []
    let bytes = 0
    response.on('data', (part: Buffer) => {
      bytes += part.length
      if (bytes > ETCD_LINK_LIMITS.responseBytes) response.destroy()
      else parts.push(part)
    })
    response.on('error', () => undefined) // 'close' follows
    response.on('close', () => resolve(Buffer.concat(parts).toString().replace(/\n$/, '')))
  })
}
