// Serves the status page and its manual: files that `scripts/bundle/ui.mjs` builds from src/api/ui and docs/. The
// page is an ordinary client and gets all data from /metrics and the JSON gateway, so it needs no access checks.

import { existsSync } from 'node:fs'
import { readFile, readdir } from 'node:fs/promises'
import { extname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { embeddedFiles } from '../../base/index.ts'
import type { Logger } from '../../env/index.ts'
import type { ChartHistory } from '../../telemetry/metrics/index.ts'
import { type HttpPathHandler, notFound, send, sendError } from './http-handler.ts'

export interface StatusPageOptions {
  readonly logger: Logger
  /** Client URLs of all members: the page may connect to these only. */
  readonly clientUrls: () => readonly string[]
  readonly chartHistory: ChartHistory
}

const HISTORY = '/ui/history.json'
const MANUAL = '/ui/manual/'
/** Content type by file extension. A path without an extension is an HTML page. */
const TYPES: Readonly<Record<string, string>> = {
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.json': 'application/json; charset=utf-8',
  '.png': 'image/png',
}

/** Directories of the page: next to the bundled program, or relative to the sources. */
const DIRECTORIES = ['ui/', '../../../bundle/ui/'].map((path) => fileURLToPath(new URL(path, import.meta.url)))

export async function openStatusPage({ clientUrls, chartHistory }: StatusPageOptions): Promise<HttpPathHandler> {
  const files = new Map((await readPage()).map(([name, bytes]) => [pathOf(name), bytes]))
  return (request, response, path) => {
    const body = path === HISTORY ? JSON.stringify(chartHistory) : files.get(path)
    if (path === '/ui/') send(response, 307, { Location: '../ui' }, '')
    else if (body === undefined) notFound(request, response)
    else if (request.method !== 'GET' && request.method !== 'HEAD')
      sendError(response, 405, 'Method Not Allowed', { Allow: 'GET, HEAD' })
    else {
      const headers = {
        'Content-Type': TYPES[extname(path)] ?? 'text/html; charset=utf-8',
        'Content-Security-Policy':
          contentSecurityPolicy(clientUrls()) + (path.startsWith(MANUAL) ? "; img-src 'self'" : ''),
        'X-Content-Type-Options': 'nosniff',
        'Referrer-Policy': 'no-referrer',
        'Cache-Control': 'no-cache',
      }
      send(response, 200, headers, body)
    }
  }
}

/** Returns the names and bytes of the page's files. */
async function readPage(): Promise<(readonly [string, Buffer])[]> {
  const embedded = embeddedFiles()
  const directory = DIRECTORIES.find((path) => embedded?.has(`${path}page.html`) ?? existsSync(`${path}page.html`))
  if (directory === undefined) throw new Error(`${DIRECTORIES[0]} has no page.html`)
  if (embedded !== undefined) {
    const inside = [...embedded].filter(([path]) => path.startsWith(directory))
    return inside.map(([path, bytes]) => [path.slice(directory.length), bytes])
  }
  const names = (await readdir(directory, { recursive: true })).filter((name) => name.includes('.'))
  return Promise.all(names.map(async (name) => [name, await readFile(directory + name)] as const))
}

/** Returns the URL path of a file: `page.html` is the status page, `manual/limits.html` a page of the manual. */
const pathOf = (name: string): string =>
  name === 'page.html' ? '/ui' : `/ui/${name.replaceAll('\\', '/').replace(/\.html$/, '')}`

/** Content security policy: scripts and styles of the page, and connections to the members. */
export function contentSecurityPolicy(clientUrls: readonly string[]): string {
  const members = [...new Set(clientUrls.flatMap((url) => sourceOf(url) ?? []))]
  return [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    `connect-src ${["'self'", ...members].join(' ')}`,
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
  ].join('; ')
}

/** Converts a URL to a CSP source. Returns undefined unless it is HTTP(S), with a host that is safe in the header. */
function sourceOf(url: string): string | undefined {
  const [, scheme, host, port = ''] = /^(https?):\/\/(\[[\da-f:.]+\]|[\w.-]+)(:\d+)?\/?$/i.exec(url) ?? []
  if (scheme === undefined || host === undefined) return undefined
  // A content security policy cannot name an IPv6 address, so allow any host on that port.
  return `${scheme}://${host.startsWith('[') ? '*' : host}${port}`
}
