// Returns the address in a URL, read like by Go's net/url: user, query and fragment are ignored, and escapes are
// decoded.

export interface UrlParts {
  /** True for `https` and `unixs`. */
  readonly secure: boolean
  readonly isUnix: boolean
  /** `127.0.0.1:2379`, `[fe80::1%eth0]:2379`, `name:1`; empty for `unix:///run/x`. */
  readonly authority: string
  readonly path: string
}

/** Returns undefined for other schemes than `http`, `https`, `unix` and `unixs`. */
export function urlParts(url: string): UrlParts | undefined {
  const match = /^(http|unix)(s?):(?:\/\/([^/?#]*))?([^?#]*)/.exec(url)
  if (match === null) return undefined
  const [, kind, s, authority = '', path = ''] = match
  return {
    secure: s === 's',
    isUnix: kind === 'unix',
    authority: unescaped(authority.slice(authority.lastIndexOf('@') + 1)),
    path: unescaped(path),
  }
}

export interface HostPort {
  /** Without brackets. */
  readonly host: string
  readonly port: number
}

/** Returns undefined for another form. An empty port is 0, as in Go. */
export function hostPortOf(authority: string): HostPort | undefined {
  const match = /^(?:\[([^\]]*)\]|([^:]*)):(\d*)$/.exec(authority)
  return match === null ? undefined : { host: match[1] ?? match[2] ?? '', port: Number(match[3]) }
}

/** Adds brackets to IPv6 addresses. */
export const joinHostPort = ({ host, port }: HostPort): string =>
  host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`

const unescaped = (text: string): string => {
  try {
    return decodeURIComponent(text)
  } catch {
    return text // not UTF-8: Node.js could open no file with this name
  }
}
