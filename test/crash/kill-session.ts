// Clients that log in like etcd's: a refused token is replaced by a new one, and the request is sent again.
import type { CallOptions, GrpcClient, Outcome, Stream } from '../support/grpc-client.ts'

/** A connection, with or without a user. */
export type Caller = Pick<GrpcClient, 'call' | 'attempt' | 'stream' | 'close'>

/** Refusals without an effect, after which the client needs a new token. */
const STALE = new Set([
  'etcdserver: invalid auth token',
  'etcdserver: revision of auth store is old',
  'etcdserver: user name is empty',
])
const ATTEMPTS = 100

/** The token of one user, shared by his connections and kept when the server restarts. */
export class Session {
  readonly #name: string
  readonly #password: string
  #renewal: Promise<void> | undefined
  token = ''
  /** Number of requests refused because the server no longer knew the token. */
  forgotten = 0

  constructor(name: string, password: string) {
    this.#name = name
    this.#password = password
  }

  /** Resolves once the token differs from `refused`. */
  async renew(client: GrpcClient, refused: string): Promise<void> {
    if (this.token !== refused) return
    this.#renewal ??= this.#login(client).finally(() => (this.#renewal = undefined))
    await this.#renewal
  }

  async #login(client: GrpcClient): Promise<void> {
    const request = { name: this.#name, password: this.#password }
    this.token = (await client.call<{ token: string }>('Auth/Authenticate', request)).token
  }
}

export class UserClient implements Caller {
  readonly #client: GrpcClient
  readonly #session: Session

  constructor(client: GrpcClient, session: Session) {
    this.#client = client
    this.#session = session
  }

  async call<T>(name: string, request: object = {}, options: CallOptions = {}): Promise<T> {
    const answer = await this.attempt<T>(name, request, options)
    if (!answer.ok) throw answer.failure
    return answer.value
  }

  /** @throws CallFailure when no new token can be obtained. */
  async attempt<T>(name: string, request: object = {}, options: CallOptions = {}): Promise<Outcome<T>> {
    for (let attempt = 1; ; attempt++) {
      const { token } = this.#session
      const answer = await this.#client.attempt<T>(name, request, { ...options, metadata: { token } })
      if (answer.ok || !STALE.has(answer.failure.details) || attempt === ATTEMPTS) return answer
      if (answer.failure.details === 'etcdserver: invalid auth token') this.#session.forgotten++
      await this.#session.renew(this.#client, token)
    }
  }

  /** Uses the current token, so a call must have come first. */
  stream<T>(name: string, options: CallOptions = {}): Stream<T> {
    return this.#client.stream(name, { ...options, metadata: { token: this.#session.token } })
  }

  close(): void {
    this.#client.close()
  }
}
