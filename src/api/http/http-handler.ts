// Responses in the form of Go's HTTP library, which etcd's clients know.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { asError } from '../../base/index.ts'

export type HttpHandler = (request: IncomingMessage, response: ServerResponse) => void

/** A request handler that also gets the request's percent-decoded path. */
export type HttpPathHandler = (request: IncomingMessage, response: ServerResponse, path: string) => void

export type Headers = Readonly<Record<string, string | number>>

const PLAIN = { 'Content-Type': 'text/plain; charset=utf-8' }
const NO_SNIFF = { ...PLAIN, 'X-Content-Type-Options': 'nosniff' }

/** Sends a complete response. Does nothing when the client has disconnected. */
export const send = (response: ServerResponse, status: number, headers: Headers, body: string | Uint8Array): void => {
  if (response.headersSent || response.destroyed) return
  const bytes = typeof body === 'string' ? Buffer.from(body) : body
  response.writeHead(status, { ...headers, 'Content-Length': bytes.length })
  response.end(bytes)
}

/** Responds like Go's `http.Error`, which appends a line break. */
export const sendError = (response: ServerResponse, status: number, text: string, headers: Headers = {}): void => {
  send(response, status, { ...NO_SNIFF, ...headers }, `${text}\n`)
}

/** Sends plain text, with the header that prevents browsers from guessing the type. */
export const sendText = (response: ServerResponse, text: string): void => {
  send(response, 200, NO_SNIFF, text)
}

/** Sends plain text with the headers that Go sends when a handler sets no content type. */
export const sendSniffableText = (response: ServerResponse, text: string): void => {
  send(response, 200, PLAIN, text)
}

export const sendJson = (response: ServerResponse, text: string, headers: Headers = {}): void => {
  send(response, 200, { 'Content-Type': 'application/json', ...headers }, text)
}

/**
 * Returns a `catch` callback for a handler's promise. It emits the exception as 'error' on the response, where
 * `net/guards.ts` handles it like an exception that the handler threw directly.
 */
export const failRequest =
  (response: ServerResponse) =>
  (error: unknown): void =>
    void response.emit('error', asError(error))

export const notFound: HttpHandler = (_request, response) => {
  sendError(response, 404, '404 page not found')
}

/** Refuses every method but GET. */
export const onlyGet =
  (respond: HttpHandler): HttpHandler =>
  (request, response) => {
    if (request.method === 'GET') respond(request, response)
    else sendError(response, 405, 'Method Not Allowed', { Allow: 'GET' })
  }

/** Encodes JSON like Go: `< > &` are escaped, which also makes it safe inside HTML. */
export const goJson = (value: unknown): string =>
  JSON.stringify(value).replace(/[<>&\u2028\u2029]/g, (character) => {
    return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
  })

export interface RequestTarget {
  /** Decoded path. */
  readonly path: string
  readonly query: URLSearchParams
}

/** Parses path and query of a request with any form of target; undefined when it is malformed. */
export const parseRequestTarget = (request: IncomingMessage): RequestTarget | undefined => {
  let url = request.url ?? '/'
  if (!url.startsWith('/')) url = url.replace(/^[a-zA-Z][a-zA-Z0-9+.-]*:\/\/[^/?#]*/, '') // absolute form
  const cut = url.indexOf('?')
  const raw = cut < 0 ? url : url.slice(0, cut)
  try {
    const path = raw.includes('%') ? decodeURIComponent(raw) : raw
    return { path: path === '' ? '/' : path, query: new URLSearchParams(cut < 0 ? '' : url.slice(cut + 1)) }
  } catch {
    return undefined
  }
}

/** Dispatches by exact path; a path that is not clean is redirected to its clean form, like in Go's router. */
export const route = (paths: ReadonlyMap<string, HttpHandler>, otherwise: HttpHandler): HttpHandler => {
  return (request, response) => {
    const target = parseRequestTarget(request)
    if (target === undefined) {
      sendError(response, 400, '400 Bad Request')
      return
    }
    const tidy = tidyPath(target.path)
    if (tidy !== target.path) redirect(request, response, tidy)
    else (paths.get(tidy) ?? otherwise)(request, response)
  }
}

/** Redirects to `path` on this server, and keeps the query. */
export const redirect = (request: IncomingMessage, response: ServerResponse, path: string): void => {
  const query = /\?.*$/s.exec(request.url ?? '')?.[0] ?? ''
  const location = encodeURI(path) + query
  const shown = location.replaceAll('&', '&amp;').replaceAll('"', '&#34;').replaceAll('<', '&lt;')
  const isRead = request.method === 'GET' || request.method === 'HEAD'
  const body = isRead ? `<a href="${shown}">Temporary Redirect</a>.\n\n` : ''
  send(response, 307, { ...(isRead && { 'Content-Type': 'text/html; charset=utf-8' }), Location: location }, body)
}

/** Removes empty, `.` and `..` segments; a trailing slash stays. */
const tidyPath = (path: string): string => {
  if (!/\/(?:\/|\.\.?(?:\/|$))/.test(path) && path.startsWith('/')) return path
  const segments: string[] = []
  for (const segment of path.split('/')) {
    if (segment === '..') segments.pop()
    else if (segment !== '' && segment !== '.') segments.push(segment)
  }
  const tidy = `/${segments.join('/')}`
  return path.endsWith('/') && tidy !== '/' ? `${tidy}/` : tidy
}
