// Calls etcd's API through the JSON gateway. The only place that holds the user's token.

export type GatewayFailureKind =
  /** The member did not respond. */
  | 'lost'
  /** The member has no JSON gateway. */
  | 'off'
  /** Authentication is on, and the user is not signed in or the token is no longer valid. */
  | 'anonymous'
  /** The user has no permission. */
  | 'denied'
  | 'failed'

export class GatewayRefused extends Error {
  override readonly name = 'GatewayRefused'
  readonly failureKind: GatewayFailureKind

  constructor(failureKind: GatewayFailureKind, message: string) {
    super(message)
    this.failureKind = failureKind
  }
}

const TIMEOUT_MS = 4000
/** Long timeout for reads that the user starts. They are not retried, and scanning millions of keys takes seconds. */
export const USER_READ_TIMEOUT_MS = 60_000

/** Reports whether the URL has a loopback or wildcard host, which reaches a member only from its own machine. */
const isLocal = (url: string): boolean => /^(localhost|127\..*|\[::1\]|0\.0\.0\.0|\[::\])$/.test(new URL(url).hostname)

/** Reports whether a browser that opened `page` reaches the same member at this URL. */
export const isReachable = (url: string, page: string): boolean =>
  /^https?:/.test(url) && URL.canParse(url) && (!isLocal(url) || isLocal(page))

/** Returns the URL of a path at a member. `base` is its client URL, or empty for the member that served the page. */
export const urlAt = (base: string, path: string): string =>
  (base === '' || base.endsWith('/') ? base : `${base}/`) + path

/**
 * Returns the client URLs that a member's status page may connect to. They are in its content security policy, which
 * needs no login, unlike the member list.
 * @throws GatewayRefused if the member serves no page.
 */
export async function fetchPageUrls(base: string): Promise<string[]> {
  const { ok, headers } = await ask(urlAt(base, 'ui/page.css'), { method: 'HEAD' })
  if (!ok) throw new GatewayRefused('off', 'No status page.')
  return headers.get('Content-Security-Policy')?.match(/https?:\/\/\w[^\s;]*/g) ?? []
}

/** Fetches a path of this member as text. `path` is relative to the page, which may be behind a proxy. */
export async function fetchText(path: string): Promise<string> {
  const response = await ask(path, {})
  if (!response.ok) throw new GatewayRefused('failed', `${path} responded with status ${response.status}.`)
  return response.text
}

/** Returns why this member's /health fails, alarms aside; empty if it passes or does not respond. */
export const fetchHealthFailure = (): Promise<string> =>
  ask('health?exclude=NOSPACE&exclude=CORRUPT', {})
    .then(({ text }) => textField(JSON.parse(text), 'reason'))
    .catch(() => '')

export class GatewayClient {
  /** Rises with each sign-in and sign-out. */
  session = 0
  #token: string | undefined

  get isSignedIn(): boolean {
    return this.#token !== undefined
  }

  /** `base` is the URL of a member, or empty for the one that served the page. */
  async call(base: string, path: string, request: object = {}, timeoutMs = TIMEOUT_MS): Promise<unknown> {
    // A page loaded over HTTPS never sends the token over plain HTTP, which browsers allow for loopback addresses.
    const token = base.startsWith('http:') && location.href.startsWith('https:') ? undefined : this.#token
    const headers = { 'Content-Type': 'application/json', ...(token && { Authorization: token }) }
    const url = urlAt(base, `v3/${path}`)
    const response = await ask(url, { method: 'POST', headers, body: JSON.stringify(request) }, timeoutMs)
    if (response.ok) return JSON.parse(response.text)
    throw refusalOf(response.status, response.text)
  }

  async signIn(name: string, password: string): Promise<void> {
    this.#token = undefined
    const body = await this.call('', 'auth/authenticate', { name, password })
    this.#token = textField(body, 'token')
    this.session++
  }

  signOut(): void {
    this.session++
    this.#token = undefined
  }
}

/** Reads the whole response, since the member may also stop or stall after the headers. */
async function ask(
  url: string,
  options: RequestInit,
  timeoutMs = TIMEOUT_MS,
): Promise<{ ok: boolean; status: number; headers: Headers; text: string }> {
  let response: Response, text: string
  try {
    response = await fetch(url, { ...options, cache: 'no-store', signal: AbortSignal.timeout(timeoutMs) })
    text = await response.text()
  } catch (error) {
    const isSlow = error instanceof DOMException && /^(Timeout|Abort)Error$/.test(error.name)
    throw new GatewayRefused('lost', isSlow ? `No response within ${timeoutMs / 1000} s.` : 'No connection.')
  }
  const { ok, status, headers } = response
  // A member answers none of these requests with HTML. A proxy's page of an error or a login must not pass for its data.
  if (headers.get('Content-Type')?.startsWith('text/html') === true)
    throw new GatewayRefused('lost', `A proxy responded in place of the member, with status ${status}.`)
  return { ok, status, headers, text }
}

function refusalOf(status: number, text: string): GatewayRefused {
  const message = messageOf(text)
  // Match the text, because the codes are ambiguous. These texts are the same in all etcd versions.
  if (/user name is empty|invalid auth token|revision of auth store is old/.test(message))
    return new GatewayRefused('anonymous', message)
  if (/permission denied/.test(message)) return new GatewayRefused('denied', message)
  return new GatewayRefused(status === 404 ? 'off' : 'failed', message)
}

/** Explains a failed read to the user. */
export const problemText = (error: unknown): string =>
  error instanceof GatewayRefused && error.failureKind === 'denied'
    ? 'You have no permission to read this.'
    : error instanceof Error
      ? error.message
      : String(error)

const messageOf = (text: string): string => {
  try {
    const body: unknown = JSON.parse(text)
    return textField(body, 'message') || textField(body, 'error')
  } catch {
    return text.trim()
  }
}

/** Returns a field of a response as text; empty when it is missing, as JSON leaves out zeros. */
export const textField = (body: unknown, field: string): string => {
  const value = fieldOf(body, field)
  return typeof value === 'string' || typeof value === 'number' ? String(value) : ''
}

export const numberField = (body: unknown, field: string): number => Number(textField(body, field))

/** Decodes a base64 field to a string with one character per byte. */
export const bytesField = (body: unknown, field: string): string => atob(textField(body, field))

export const fieldOf = (body: unknown, field: string): unknown =>
  typeof body === 'object' && body !== null ? new Map<string, unknown>(Object.entries(body)).get(field) : undefined

export const listField = (body: unknown, field: string): readonly unknown[] => {
  const value = fieldOf(body, field)
  return Array.isArray(value) ? value : []
}
