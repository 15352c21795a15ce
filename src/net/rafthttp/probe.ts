// Measures the round trip to an etcd member, and how far its clock is off.

import type { ClientRequest } from 'node:http'
import { type MemberId, NO_MEMBER } from '../../base/index.js'
import type { LinkHealth } from '../peer/link-health.js'
import { isFromQuorate } from './headers.js'
import { textOf } from './response-text.js'
import type { ReaderParts } from './stream-reader.js'

const NOW = /"Now":"([^"]+)"/

/** Sends one probe. Its failure says nothing that the streams do not tell. */
export function probe({ context, dialer }: ReaderParts, id: MemberId, url: string, health: LinkHealth): void {
  const { clock } = context.options
  const startMs = context.nowMs()
  let request: ClientRequest
  try {
    request = dialer.request(url, '/raft/probing', 'GET', id, false)
  } catch {
    return // the streams log it
  }
  const timer = clock.after(context.readTimeoutMs, () => request.destroy())
  request.on('close', () => timer.cancel())
  request.on('error', () => undefined)
  request.on('response', (response) => {
    const roundTripMs = context.nowMs() - startMs
    const wallMs = clock.wallMs() - roundTripMs / 2
    void textOf(response).then((text) => {
      const theirMs = Date.parse(NOW.exec(text)?.[1] ?? '')
      if (response.statusCode === 200 && !Number.isNaN(theirMs))
        health.onRoundTrip(roundTripMs / 1000, wallMs - theirMs)
    })
  })
  request.end()
}

/** Tells whether an etcd member of any cluster answers at `url`. Never rejects. */
export function isEtcdAt({ context, dialer }: ReaderParts, url: string): Promise<boolean> {
  return new Promise((resolve) => {
    let request: ClientRequest
    try {
      context.closed.signal.throwIfAborted()
      request = dialer.request(url, '/raft/probing', 'GET', NO_MEMBER, false)
    } catch {
      return resolve(false)
    }
    const timer = context.options.clock.after(context.options.dialTimeoutMs, () => request.destroy())
    request.on('close', () => timer.cancel())
    request.on('error', () => resolve(false))
    request.on('response', (response) => {
      void textOf(response).then((text) => resolve(NOW.test(text) && !isFromQuorate(response.headers)))
    })
    request.end()
  })
}
