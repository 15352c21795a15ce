// A light client that makes each kind of call, while others load the member.
import { GrpcClient } from '../../support/grpc-client.ts'
import { HANG_MS, delay, waitFor } from '../../support/wait.ts'

const PAUSE_MS = 500
const VALUE = Buffer.alloc(100_000, 'b')
const keyOf = (name: string): Buffer => Buffer.from(`bystander/${name}`)

interface Response {
  readonly ID: string
  readonly TTL: string
  readonly kvs: readonly { readonly value: Buffer }[]
  readonly events: readonly unknown[]
  readonly cancel_reason: string
}

export class Bystander {
  readonly #client: GrpcClient

  constructor(endpoint: string) {
    this.#client = new GrpcClient(endpoint, { timeoutMs: HANG_MS })
  }

  /** Stores the value that all bystanders read. */
  async prepare(): Promise<void> {
    await this.#client.call('KV/Put', { key: keyOf('large'), value: VALUE })
  }

  /** Makes rounds of calls until `work` ends, and one more. Returns the failures. */
  async beside(work: Promise<unknown>, retries: boolean): Promise<string[]> {
    const ended = Promise.allSettled([work]).then(() => true)
    const failures: string[] = []
    do failures.push(...(await this.round(retries)))
    while (!(await Promise.race([ended, delay(PAUSE_MS, false)])))
    return [...new Set([...failures, ...(await this.round(retries))])]
  }

  /** Makes each call and returns the failures. With `retries` it repeats one that gets `too many requests`. */
  async round(retries = false): Promise<string[]> {
    const key = keyOf('small')
    const call = (method: string, request: object): Promise<Response> => this.#client.call(method, request)
    const get = async (key: Buffer, value: Buffer): Promise<void> => {
      if ((await call('KV/Range', { key })).kvs[0]?.value.equals(value) !== true) throw new Error('wrong value')
    }
    let ID = '0'
    const steps = {
      grant: async () => ({ ID } = await call('Lease/LeaseGrant', { TTL: 3600 })),
      put: () => call('KV/Put', { key, value: key }),
      get: () => get(key, key),
      'get of 100 kB': () => get(keyOf('large'), VALUE),
      transaction: () => call('KV/Txn', { success: [{ request_put: { key } }, { request_range: { key } }] }),
      watch: () =>
        this.#stream('Watch/Watch', { create_request: { key } }, async (next) => {
          const reason = (await next())?.cancel_reason
          if (reason !== '') throw new Error(reason)
          await call('KV/Put', { key, value: VALUE })
          if ((await next())?.events.length !== 1) throw new Error('no event')
        }),
      delete: () => call('KV/DeleteRange', { key }),
      renewal: () =>
        this.#stream('Lease/LeaseKeepAlive', { ID }, async (next) => {
          if ((await next())?.TTL !== '3600') throw new Error('not renewed')
        }),
      lock: () => call('v3lockpb.Lock/Lock', { name: keyOf('lock'), lease: ID }),
      revocation: () => call('Lease/LeaseRevoke', { ID }),
    }
    const failures: string[] = []
    for (const [name, step] of Object.entries(steps)) {
      await waitFor(`admission of the ${name}`, async () => {
        try {
          await step()
        } catch (error) {
          if (retries && String(error).includes('too many requests')) return false
          failures.push(`${name}: ${String(error)}`)
        }
        return true
      })
    }
    return failures
  }

  close(): void {
    this.#client.close()
  }

  async #stream(
    method: string,
    request: object,
    use: (next: () => Promise<Response | undefined>) => Promise<void>,
  ): Promise<void> {
    const stream = this.#client.stream<Response>(method)
    stream.send(request)
    await use(() => stream.next(HANG_MS)).finally(() => stream.cancel())
  }
}
