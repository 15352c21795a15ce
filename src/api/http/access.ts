// Access checks for HTTP on the client port: the host whitelist, foreign pages, and the headers of CORS.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Logger } from '../../env/index.ts'
import { type TrustedPages, isEncrypted, refusingForeignPages } from './foreign-pages.ts'
import { type HttpHandler, sendError } from './http-handler.ts'

export interface AccessOptions extends TrustedPages {
  readonly logger: Logger
}

/** Adds the checks and headers that come before every response of the client port. */
export const withHostAndCorsChecks = (options: AccessOptions, respond: HttpHandler): HttpHandler => {
  const { corsOrigins, hostWhitelist, logger } = options
  const anyOrigin = corsOrigins.includes('*')
  const anyHost = hostWhitelist.length === 0 || hostWhitelist.includes('*')
  const hosts = new Set(hostWhitelist)
  const withCors: HttpHandler = (request, response) => {
    const origin = anyOrigin ? '*' : request.headers.origin
    if (origin !== undefined) allow(response, origin)
    if (request.method === 'OPTIONS') response.writeHead(200, { 'Content-Length': 0 }).end()
    else respond(request, response)
  }
  const guarded = refusingForeignPages(logger, withCors, options)
  return (request, response) => {
    if (!anyHost && !isEncrypted(request)) {
      const host = hostOf(request)
      if (!hosts.has(host)) {
        logger.warn('rejecting HTTP request to prevent DNS rebinding attacks', { host })
        sendError(response, 421, rebindingText(host))
        return
      }
    }
    guarded(request, response)
  }
}

const allow = (response: ServerResponse, origin: string): void => {
  response.setHeader('Access-Control-Allow-Methods', 'POST, GET, OPTIONS, PUT, DELETE')
  response.setHeader('Access-Control-Allow-Origin', origin)
  response.setHeader('Access-Control-Allow-Headers', 'accept, content-type, authorization')
}

/** Returns the requested host without port. */
const hostOf = (request: IncomingMessage): string => {
  const authority = request.headers[':authority'] ?? request.headers.host ?? ''
  const host = Array.isArray(authority) ? (authority[0] ?? '') : authority
  const match = /^(?:\[([^\]]*)\]|([^:]*)):[^:]*$/.exec(host)
  return match?.[1] ?? match?.[2] ?? host
}

const rebindingText = (host: string): string => `
The server refused the request because its host name "${host}" is not allowed.
This protects against DNS rebinding (CVE-2018-5702): a web page in your browser could otherwise reach a server on your
machine under a name of its own. If you trust the name, start the server with it in --host-whitelist; "*" allows all
names. Connections with TLS are not checked.
`
