// Types for `connect`: the servers, and the events that a program gets about them.

/** PEM, or paths of PEM files, which are read again for each connection. Without `ca`, the CAs of Node.js are used. */
export interface TlsOptions {
  readonly ca?: string | Uint8Array | undefined
  readonly cert?: string | Uint8Array | undefined
  readonly key?: string | Uint8Array | undefined
  readonly caFile?: string | undefined
  readonly certFile?: string | undefined
  readonly keyFile?: string | undefined
  /** Accepts any certificate, so that another server can read and change everything. Only for tests. */
  readonly skipVerify?: boolean | undefined
}

export type ClientEvent =
  | { readonly type: 'connected' | 'disconnected'; readonly endpoint: string }
  /** An attempt at `endpoint` has failed or is slow, and another one follows. */
  | {
      readonly type: 'retry'
      readonly endpoint: string
      readonly service: string
      readonly method: string
      readonly error: Error
    }
  /** `discoverMembers` has found other endpoints. */
  | { readonly type: 'members'; readonly endpoints: readonly string[] }

/** One call with all its attempts. A watch is a call for each of its streams, and so are the renewals of all leases. */
export interface Call {
  /** gRPC's names, for example `etcdserverpb.KV` and `Range`. */
  readonly service: string
  readonly method: string
  /** Metadata that the server gets. A hook may add to it, for example `traceparent`. */
  readonly headers: Record<string, string>
}

/** Runs the call by `run`, and returns its promise. */
export type CallHook = <T>(call: Call, run: () => Promise<T>) => Promise<T>

export interface ConnectOptions {
  /**
   * `http://`, `https://` or `unix://` URLs, or host and port. When one is lost, the next one is used. Each address
   * behind a name is an endpoint of its own.
   */
  readonly endpoints: string | readonly string[]
  /**
   * Takes further endpoints from the cluster's member list, now and whenever it changes, and begins with any of them,
   * so that clients spread over the members. For members whose advertised URLs can be reached from here. Default:
   * false.
   */
  readonly discoverMembers?: boolean | undefined
  /** A function as password runs before each login, so that the password can change while the client runs. */
  readonly user?: { readonly name: string; readonly password: string | (() => string | Promise<string>) } | undefined
  readonly tls?: TlsOptions | undefined
  /** Timeout in milliseconds of a call with all its attempts, and of the first connection. Default: 10,000. */
  readonly timeoutMs?: number | undefined
  /** Called for connections and for attempts that fail, for logs. */
  readonly onEvent?: ((event: ClientEvent) => void) | undefined
  /** Runs around each call, for metrics and traces. */
  readonly onCall?: CallHook | undefined
}

/** Hooks of a test runner. The modules `vitest`, `node:test` and `@jest/globals` have them. */
export interface TestHooks {
  readonly beforeEach: (run: () => Promise<void>) => unknown
  /** `node:test` calls it `after`. */
  readonly afterAll?: ((run: () => Promise<void>) => unknown) | undefined
  readonly after?: ((run: () => Promise<void>) => unknown) | undefined
}
