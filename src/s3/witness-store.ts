// The witness's objects in a bucket. The caller's signal is the timeout, and the caller decides what to repeat.
//
// One connection is kept between calls, which saves a failover the handshakes. If it has died unnoticed, one call
// fails. That closes it, so the next call connects anew. The check of the store opens more, which its refused writes
// close again.

import type { ClientRequest } from 'node:http'
import { Readable } from 'node:stream'
import { GetObjectCommand, PutObjectCommand, S3Client, type S3ClientConfig } from '@aws-sdk/client-s3'
import { type S3Location, concatBytes, errorText, untilAborted } from '../base/index.ts'
import { withCombinedSignal } from '../client/index.ts'
import { type Logger, RateLimited, type StoredObject, type WitnessStore } from '../env/index.ts'
import { socketLookup } from '../net/index.ts'
import { explainS3Error, hasStatus, reportedRegion } from './errors.ts'
import { requireWriteConfirmation } from './receipts.ts'
import { s3Environment, s3Settings } from './settings.ts'

/** Limit on the body of a response. A larger object is an error, and a longer error page is cut. */
const BODY_BYTES_MAX = 4096

/** The writers of a race in the check of the store each need an open connection. */
const IDLE_CONNECTIONS_MAX = 8

/** Without the permission to list the bucket, Amazon S3 answers 403 for a missing object. */
const READ = 'read objects, or list the bucket to learn that one is missing'
const WRITE = 'write objects'

type Headers = Readonly<Record<string, string | undefined>>
type Request<T> = (client: S3Client, object: { Bucket: string; Key: string }, signal: AbortSignal) => Promise<T>

export class S3WitnessStore implements WitnessStore {
  readonly url: string
  readonly #location: S3Location
  readonly #logger: Pick<Logger, 'warn'>
  readonly #closed = new AbortController()
  #settings: Promise<S3ClientConfig> | undefined
  #client: S3Client | undefined
  /** Whether `If-Match` needs the ETag without its quotes; undefined until such a write has succeeded. */
  #wantsBareTags: boolean | undefined
  /** Region that the store has named in a refusal. Asking for it beforehand would need more permissions. */
  #region: string | undefined

  constructor(location: S3Location, logger: Pick<Logger, 'warn'>) {
    this.#location = location
    this.#logger = logger
    this.url = `s3://${location.bucket}${location.prefix === '' ? '' : `/${location.prefix}`}`
  }

  read(name: string, signal: AbortSignal): Promise<StoredObject | undefined> {
    return this.#call(name, READ, signal, async (client, object, abortSignal) => {
      try {
        const command = new GetObjectCommand(object)
        let ageMs = 0
        // The SDK does not hand out the `Date` of a response.
        command.middlewareStack.add(
          (next) => async (args) => {
            const result = await next(args)
            ageMs = ageOf((result.response as { readonly headers: Headers }).headers)
            return result
          },
          { step: 'deserialize' },
        )
        const { Body, ETag: tag } = await client.send(command, { abortSignal })
        // A proxy may send the status 200 with its own page.
        if (!tag || Body === undefined) throw new Error('the response is not the object: it has no ETag')
        return { bytes: Uint8Array.from(await Body.transformToByteArray()), tag, ageMs }
      } catch (error) {
        // The status 404 alone may also mean a missing bucket, or a wrong endpoint.
        if (isRefusal(error, 404, 'NoSuchKey')) return undefined
        throw error
      }
    })
  }

  /**
   * Ceph compares `If-Match` with the ETag without its quotes, and so refuses every write in the standard form. The other
   * form is tried only after such a refusal of the right condition: a strict store might ignore a header that it cannot
   * parse. The first success settles the form, so the check of the store tests the one that is used.
   */
  async swap(name: string, tag: string | undefined, bytes: Uint8Array, signal: AbortSignal): Promise<boolean> {
    const bare = tag?.replace(/^"(.+)"$/, '$1')
    if (bare === tag || this.#wantsBareTags !== undefined)
      return this.#put(name, this.#wantsBareTags === true ? bare : tag, bytes, signal)
    if (await this.#put(name, tag, bytes, signal)) {
      this.#wantsBareTags ??= false
      return true
    }
    if (this.#wantsBareTags === false || (await this.read(name, signal))?.tag !== tag) return false
    if (this.#wantsBareTags === false || !(await this.#put(name, bare, bytes, signal))) return false
    this.#wantsBareTags ??= true
    return true
  }

  #put(name: string, tag: string | undefined, bytes: Uint8Array, signal: AbortSignal): Promise<boolean> {
    return this.#call(name, WRITE, signal, async (client, object, abortSignal) => {
      // A store would take an empty condition for none.
      if (tag === '') throw new Error('a conditional write needs an ETag')
      const condition = tag === undefined ? { IfNoneMatch: '*' } : { IfMatch: tag }
      try {
        await client.send(new PutObjectCommand({ ...object, ...condition, Body: bytes }), { abortSignal })
        return true
      } catch (error) {
        if (hasStatus(error, 412) || isRefusal(error, 409, 'ConditionalRequestConflict')) return false
        if (tag !== undefined && isRefusal(error, 404, 'NoSuchKey')) return false
        // Backblaze B2 does not name the header that it lacks. Stores that lack checksums do.
        if (hasStatus(error, 501) && !/checksum/i.test(String(error))) {
          const text = 'the store has no conditional writes, so it cannot hold a witness'
          throw new Error(`${text} (${(error as Error).name}: ${(error as Error).message})`, { cause: error })
        }
        throw error
      }
    })
  }

  /** Ends the calls in progress, and refuses further ones. Idempotent. */
  close(): void {
    this.#closed.abort(new Error('the member stops'))
    this.#client?.destroy()
  }

  #call<T>(name: string, permission: string, given: AbortSignal, request: Request<T>): Promise<T> {
    const { bucket, prefix } = this.#location
    const object = { Bucket: bucket, Key: prefix === '' ? name : `${prefix}/${name}` }
    return withCombinedSignal([given, this.#closed.signal], async (signal) => {
      let awaited = 'credentials'
      let hasChecksum = false
      try {
        signal.throwIfAborted()
        // The SDK heeds the signal only once it has credentials. It sends nothing if they come after the abort.
        const client = await untilAborted(signal, this.#connected())
        await untilAborted(signal, client.config.credentials())
        hasChecksum = permission === WRITE && (await client.config.requestChecksumCalculation()) === 'WHEN_SUPPORTED'
        awaited = 'response'
        return await untilAborted(signal, request(client, object, signal))
      } catch (cause) {
        const url = `${this.url}/${name}`
        // The SDK keeps the session of a directory bucket even if it has failed, and would never ask for another.
        if (awaited === 'response' && bucket.endsWith('--x-s3')) this.#client = this.#newClient(await this.#settings!)
        if (signal.aborted) throw new Error(`${url}: no ${awaited}: ${errorText(signal.reason)}`, { cause })
        if (hasStatus(cause, 429)) throw new RateLimited(explainS3Error(url, permission, cause).message, { cause })
        const region = hasStatus(cause, 301, 307, 400) ? reportedRegion(cause) : undefined
        if (region === undefined || region === this.#region) throw explainS3Error(url, permission, cause, hasChecksum)
        this.#region = region
        throw new Error(`${url}: the bucket is in ${region}, where further requests go; set AWS_REGION`, { cause })
      }
    })
  }

  /** After a failure, such as a missing file of CAs, the next call tries again. */
  async #connected(): Promise<S3Client> {
    const settings = await (this.#settings ??= this.#loadSettings().catch((error: unknown) => {
      this.#settings = undefined
      throw error
    }))
    return (this.#client ??= this.#newClient(settings))
  }

  async #loadSettings(): Promise<S3ClientConfig> {
    const connections = { lookup: socketLookup(0), keepAlive: true, maxFreeSockets: IDLE_CONNECTIONS_MAX }
    const { settings, region } = await s3Settings(s3Environment((text) => this.#logger.warn(text), connections))
    this.#region = region
    // A repeated write would be refused for its own first attempt, and so report as failed what has succeeded.
    const once = { maxAttempts: 1, retryMode: 'standard' }
    return { ...settings, ...once, region: async () => this.#region ?? region }
  }

  /** All clients share their connections, which are part of the settings. */
  #newClient(settings: S3ClientConfig): S3Client {
    const client = new S3Client({ ...settings })
    requireWriteConfirmation(client)
    boundResponses(client)
    return client
  }
}

/** Both times are the store's, so the clock of this machine does not matter. */
const ageOf = ({ date = '', 'last-modified': modified = '' }: Headers): number =>
  Math.max(0, Date.parse(date) - Date.parse(modified)) || 0

const isRefusal = (error: unknown, status: number, code: string): boolean =>
  hasStatus(error, status) && (error as Error).name === code

/** Reads each body before the SDK does, which has no limit. Leaving the loop early closes the connection. */
function boundResponses(client: S3Client): void {
  client.middlewareStack.add(
    (next) => async (args) => {
      const result = await next(args)
      const response = result.response as { readonly statusCode: number; body: Readable & { req?: ClientRequest } }
      // MinIO closes the connection after it has refused a write, and does not announce that. The next request would
      // be lost on it. The check of the store has two refused writes in a row, so it could fail every time.
      const { req } = response.body
      if (response.statusCode >= 300 && req?.method === 'PUT') req.shouldKeepAlive = false
      let bytes: Uint8Array = new Uint8Array(0)
      for await (const chunk of response.body as AsyncIterable<Uint8Array>) {
        bytes = concatBytes([bytes, chunk])
        if (bytes.length <= BODY_BYTES_MAX) continue
        if (response.statusCode >= 300) break
        throw new Error(`the object has more than ${BODY_BYTES_MAX} bytes, so it is not the witness's`)
      }
      response.body = Readable.from([bytes], { objectMode: false })
      return result
    },
    { step: 'deserialize', priority: 'low' },
  )
}
