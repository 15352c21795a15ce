// The witness's objects in a bucket. The caller's signal is the timeout, and the caller decides what to repeat.
//
// One connection is kept between calls, which saves a failover the handshakes. If it has died unnoticed, one call
// fails. That closes it, so the next call connects anew.

import type { ClientRequest } from 'node:http'
import { Readable } from 'node:stream'
import { GetObjectCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3'
import { type S3Location, concatBytes, errorText, untilAborted } from '../base/index.js'
import { withCombinedSignal } from '../client/index.js'
import type { Logger, StoredObject, WitnessStore } from '../env/index.js'
import { socketLookup } from '../net/index.js'
import { explainS3Error, hasStatus, reportedRegion } from './errors.js'
import { requireWriteConfirmation } from './receipts.js'
import { s3Environment, s3Settings } from './settings.js'

/** Limit on the body of a response. A larger object is an error, and a longer error page is cut. */
const BODY_BYTES_MAX = 4096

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
  #client: Promise<S3Client> | undefined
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

  swap(name: string, tag: string | undefined, bytes: Uint8Array, signal: AbortSignal): Promise<boolean> {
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
        throw error
      }
    })
  }

  /** Ends the calls in progress, and refuses further ones. Idempotent. */
  close(): void {
    this.#closed.abort(new Error('the member stops'))
    // A client that could not be made has no connections, and its calls report the cause.
    this.#client?.then((client) => client.destroy()).catch(() => undefined)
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
        if (signal.aborted) throw new Error(`${url}: no ${awaited}: ${errorText(signal.reason)}`, { cause })
        const region = hasStatus(cause, 301, 307, 400) ? reportedRegion(cause) : undefined
        if (region === undefined || region === this.#region) throw explainS3Error(url, permission, cause, hasChecksum)
        this.#region = region
        throw new Error(`${url}: the bucket is in ${region}, where further requests go; set AWS_REGION`, { cause })
      }
    })
  }

  /** After a failure, such as a missing file of CAs, the next call tries again. */
  #connected(): Promise<S3Client> {
    return (this.#client ??= this.#connect().catch((error: unknown) => {
      this.#client = undefined
      throw error
    }))
  }

  async #connect(): Promise<S3Client> {
    const connections = { lookup: socketLookup(0), keepAlive: true, maxFreeSockets: 1 }
    const { settings, region } = await s3Settings(s3Environment((text) => this.#logger.warn(text), connections))
    this.#region = region
    // A repeated write would be refused for its own first attempt, and so report as failed what has succeeded.
    const once = { maxAttempts: 1, retryMode: 'standard' }
    const client = new S3Client({ ...settings, ...once, region: async () => this.#region ?? region })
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
