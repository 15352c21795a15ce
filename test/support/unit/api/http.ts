// Serves a request listener in tests and sends requests to it.

import { type IncomingMessage, createServer, request as httpRequest } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Test } from 'tap'
import type { HttpHandler } from '#src/api/http/http-handler.ts'

interface TestResponse {
  readonly status: number
  readonly headers: IncomingMessage['headers']
  readonly body: string
  readonly bytes: Buffer
}

export interface Ask {
  (method: string, path: string, headers?: Record<string, string>, body?: string | Uint8Array): Promise<TestResponse>
  readonly port: number
}

/** Serves `listener` on a free port during the test. */
export const serve = async (t: Test, listener: HttpHandler): Promise<Ask> => {
  const server = createServer(listener)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => new Promise((resolve) => server.close(resolve)))
  return askPort((server.address() as AddressInfo).port)
}

/** Returns a client of the server that listens on `port`. */
export const askPort = (port: number): Ask => {
  const ask = (method: string, path: string, headers = {}, body: string | Uint8Array = ''): Promise<TestResponse> =>
    new Promise((resolve, reject) => {
      const length = body.length === 0 ? {} : { 'Content-Length': String(Buffer.byteLength(body)) }
      const whole = { port, host: '127.0.0.1', method, path, headers: { ...length, ...headers }, agent: false }
      const outgoing = httpRequest(whole, (response) => {
        const chunks: Buffer[] = []
        response.on('data', (chunk: Buffer) => chunks.push(chunk))
        response.on('end', () => {
          const bytes = Buffer.concat(chunks)
          resolve({ status: response.statusCode ?? 0, headers: response.headers, body: bytes.toString(), bytes })
        })
      })
      outgoing.on('error', reject)
      outgoing.end(body)
    })
  return Object.assign(ask, { port })
}
