// Clients with a user and a password that outlive their cluster: they log in as clientv3 does, once for the calls and
// again for each new stream, send the token that they have with everything, logins too, and replace it only when the
// server refuses it.
import { CallFailure, GrpcClient, type Stream } from '../support/grpc-client.ts'
import type { WatchResponse } from '../support/messages.ts'
import { delay } from '../support/wait.ts'

const PAUSE_MS = 20
/** Clients have none of their own; it only ends a run that has failed. */
const CALL_TIMEOUT_MS = 60_000
/** A watch that a member lost without a word. */
const EVENT_TIMEOUT_MS = 20_000
/** Users and roles may change between a login and its call. */
const ATTEMPTS_MAX = 10
const TOKEN_REFUSED = /invalid auth token|revision of auth store is old/

export class RestoredClient {
  readonly name: string
  readonly #client: GrpcClient
  readonly #key: Buffer
  readonly #user: { readonly name: string; readonly password: string }
  #token: string | undefined
  #stopped = false
  #running: Promise<void> | undefined
  /** Each is a put, a read and an event of the watch. */
  rounds = 0
  /** When the last of them began. */
  roundBeganMs = 0
  doing = ''
  readonly faults: string[] = []

  constructor(name: string, endpoint: string, user: { readonly name: string; readonly password: string }) {
    this.name = name
    this.#key = Buffer.from(`app/${name}`)
    this.#user = user
    this.#client = new GrpcClient(endpoint, { timeoutMs: CALL_TIMEOUT_MS })
  }

  run(): void {
    this.#running ??= this.#run()
  }

  /** Resolves when its last round is through. */
  async end(): Promise<void> {
    this.#stopped = true
    await this.#running
  }

  close(): void {
    this.#stopped = true
    this.#client.close()
  }

  async call<T>(method: string, request: object): Promise<T> {
    this.#token ??= await this.#login()
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#send<T>(method, request)
      } catch (error) {
        if (attempt === ATTEMPTS_MAX || !TOKEN_REFUSED.test(String(error))) throw error
        this.#token = await this.#login()
      }
    }
  }

  async snapshot(): Promise<Buffer> {
    const metadata = { token: (this.#token = await this.#login()) }
    const chunks = await this.#client.collect<{ blob: Buffer }>('Maintenance/Snapshot', {}, { metadata })
    return Buffer.concat(chunks.map(({ blob }) => blob))
  }

  async #run(): Promise<void> {
    while (!this.#stopped) {
      const beganMs = performance.now()
      try {
        await this.#round()
        this.rounds++
        this.roundBeganMs = beganMs
      } catch (error) {
        // The server is down, there is no leader yet, or the auth store changed between the login and the watch.
        const isPassing = error instanceof CallFailure && error.message.startsWith('UNAVAILABLE')
        if (!isPassing && !TOKEN_REFUSED.test(String(error))) this.faults.push(`${this.doing}: ${String(error)}`)
      }
      await delay(PAUSE_MS)
    }
  }

  async #round(): Promise<void> {
    // Each time a login, so that the token names a late index whenever the cluster is restored.
    this.#token = await this.#login()
    const watch = this.#client.stream<WatchResponse>('Watch/Watch', { metadata: { token: this.#token } })
    try {
      watch.send({ create_request: { key: this.#key } })
      await this.#next(watch)
      const value = Buffer.from(String(this.rounds))
      await this.call('KV/Put', { key: this.#key, value })
      await this.call('KV/Range', { key: this.#key })
      while (!(await this.#next(watch)).events.some(({ kv }) => kv.value.equals(value)));
    } finally {
      watch.cancel()
    }
  }

  async #next(watch: Stream<WatchResponse>): Promise<WatchResponse> {
    this.doing = 'Watch/Watch'
    const answer = await watch.next(EVENT_TIMEOUT_MS)
    if (answer === undefined || answer.canceled) throw new Error(`the watch ended: ${answer?.cancel_reason}`)
    return answer
  }

  async #login(): Promise<string> {
    return (await this.#send<{ token: string }>('Auth/Authenticate', this.#user)).token
  }

  #send<T>(method: string, request: object): Promise<T> {
    this.doing = method
    return this.#client.call<T>(method, request, this.#token === undefined ? {} : { metadata: { token: this.#token } })
  }
}
