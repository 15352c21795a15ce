// Parses endpoints as etcd's own clients do: with a scheme, or host and port alone.

export interface Endpoint {
  /** Target for gRPC. */
  readonly target: string
  /** Undefined leaves the decision to the other options. */
  readonly secure: boolean | undefined
  /**
   * Name that the certificate of a server behind a socket file has to contain: that of the file, without anything that
   * looks like a port.
   */
  readonly fileName?: string
}

export interface ClientTls {
  /** PEM; undefined uses the authorities of Node.js. */
  readonly ca?: Buffer | undefined
  readonly cert?: Buffer | undefined
  readonly key?: Buffer | undefined
  readonly skipVerify?: boolean | undefined
  /** The same from the files of now, for a new connection. Undefined: it never changes. */
  readonly again?: (() => Promise<ClientTls>) | undefined
}

export const parseEndpoint = (text: string): Endpoint => {
  const [, scheme = '', slashes, rest = ''] = /^(https?|unixs?):(\/\/)?(.*)$/i.exec(text) ?? []
  const kind = scheme.toLowerCase()
  if (kind.startsWith('unix')) {
    const fileName = rest.slice(rest.lastIndexOf('/') + 1).replace(/:\d*$/, '')
    // For `unix` the other options decide about TLS, as in etcd's clients.
    return { target: `unix:${rest.replace(/^\/+/, '/')}`, secure: kind === 'unixs' ? true : undefined, fileName }
  }
  if (kind === '' || slashes === undefined) return { target: text, secure: undefined }
  return { target: withoutPath(rest), secure: kind === 'https' }
}

/** Undefined for a socket file, and for a target in gRPC's own notation. The default port is gRPC's. */
export const hostOf = ({
  target,
  fileName,
}: Endpoint): { readonly host: string; readonly port: string } | undefined => {
  const [, host, port = '443'] = /^([\w.-]+)(?::(\d+))?$/.exec(target) ?? []
  return host === undefined || fileName !== undefined ? undefined : { host, port }
}

const withoutPath = (rest: string): string => rest.replace(/\/.*$/, '')
