// Tells two empty DNS responses apart: "this name has no such record", and "ask another server" (a lame referral). They
// differ only in their header, which Node.js hides, so this file sends the query again by itself (RFC 1035, 4.1).

import { randomBytes } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { isIP } from 'node:net'

/** The header after its ID: recursion desired, one question, one additional record. */
const HEADER = [1, 0, 0, 1, 0, 0, 0, 0, 0, 1]
/** The EDNS record that Go's resolver adds to a query. A response that echoes it does not count as a lame referral. */
const OPTIONS = [0, 0, 41, 4, 208, 0, 0, 0, 0, 0, 0]
const HEADER_BYTES = 12
const [FLAGS_AT, ANSWERS_AT, ADDITIONAL_AT] = [2, 6, 10]
const RESPONSE = 0x8000
/** Header bits that rule out a lame referral: authoritative, truncated, recursion available, and any error code. */
const NOT_LAME = 0x068f

/**
 * Reports whether `server`, an address with or without a port, neither knows the zone of `name` nor recurses, by Go's
 * rule (net/dnsclient_unix.go). False without a response.
 */
export function isLameReferral(server: string, name: string, type: number, timeoutMs: number): Promise<boolean> {
  const [, address = server, port = 53] = isIP(server) === 0 ? (/^\[?(.*?)\]?:(\d+)$/.exec(server) ?? []) : []
  const id = randomBytes(2)
  const labels = name
    .split('.')
    .filter(Boolean)
    .flatMap((label) => [Buffer.byteLength(label), ...Buffer.from(label)])
  const query = Buffer.from([...id, ...HEADER, ...labels, 0, 0, type, 0, 1, ...OPTIONS])
  const socket = createSocket(isIP(address) === 6 ? 'udp6' : 'udp4')
  let timer: NodeJS.Timeout | undefined
  return new Promise<boolean>((resolve) => {
    timer = setTimeout(resolve, timeoutMs, false)
    socket.on('error', () => resolve(false))
    socket.on('message', (bytes) => {
      if (bytes.length < HEADER_BYTES || !id.equals(bytes.subarray(0, 2))) return
      const isEmpty = bytes.readUInt16BE(ANSWERS_AT) === 0 && bytes.readUInt16BE(ADDITIONAL_AT) === 0
      resolve(isEmpty && (bytes.readUInt16BE(FLAGS_AT) & (RESPONSE | NOT_LAME)) === RESPONSE)
    })
    socket.once('connect', () => socket.send(query)).connect(Number(port), address)
  }).finally(() => {
    clearTimeout(timer)
    socket.close()
  })
}
