// An object store in memory, behind the real client, that carries out writes and deletions late, twice, or after their
// error. It knows no conditional requests.

import { Readable } from 'node:stream'
import { S3Client } from '@aws-sdk/client-s3'
import { S3Bucket } from '#src/backup/archive/s3/index.ts'
import type { SeededRandom } from '#support/base.ts'

interface Request {
  readonly method: string
  readonly path: string
  readonly query: Readonly<Record<string, string>>
  readonly body?: Uint8Array | string
}

type Response = readonly [status: number, body?: Uint8Array | string]

export const FATES = ['lost', 'unanswered', 'late', 'twice'] as const
export const PART_BYTES = 5 * 1024 * 1024
const LAST_PAGE = '<IsTruncated>false</IsTruncated>'

export class UnrulyStore {
  readonly objects = new Map<string, Buffer>()
  /** Kinds of requests with the fates that they have met. */
  readonly drawn = new Set<string>()
  /** Returns the status with which a kind of request is refused. */
  refusal: (kind: string) => number | undefined = () => undefined
  faultPercent = 0
  readonly #random: SeededRandom
  readonly #uploads = new Map<string, Uint8Array[]>()
  readonly #held: Request[] = []
  #uploadCount = 0

  constructor(random: SeededRandom) {
    this.#random = random
  }

  /** No request arrives once `killed` has aborted. */
  connect(killed?: AbortSignal): S3Bucket {
    const handle = async (request: Request) => {
      const [statusCode, body = ''] = killed?.aborted === true ? [503] : this.#receive(request)
      return { response: { statusCode, headers: { etag: '"tag"' }, body: Readable.from([Buffer.from(body)]) } }
    }
    const client = new S3Client({
      endpoint: 'http://127.0.0.1',
      region: 'here',
      defaultsMode: 'legacy',
      credentials: { accessKeyId: 'key', secretAccessKey: 'secret' },
      signer: { sign: async (request) => request },
      requestChecksumCalculation: 'WHEN_REQUIRED',
      forcePathStyle: true,
      maxAttempts: 1,
      requestHandler: { handle },
    })
    return new S3Bucket({ client, bucket: 'bucket', prefix: '', partBytes: PART_BYTES })
  }

  /** Carries out held requests, in any order. */
  release(count = Infinity): void {
    while (count-- > 0 && this.#held.length > 0)
      this.#carryOut(this.#held.splice(this.#random.below(this.#held.length), 1)[0]!)
  }

  #receive(request: Request): Response {
    const { method, path, query } = request
    const kind = `${method} ${['uploads', 'uploadId'].find((name) => name in query) ?? /^\/bucket\/?([a-z]*)/.exec(path)![1]}`
    const status = this.refusal(kind)
    if (status !== undefined) return [status]
    if (['GET', 'HEAD'].includes(method) || !this.#random.chance(this.faultPercent)) return this.#carryOut(request)
    const unmet = FATES.filter((fate) => !this.drawn.has(`${kind}: ${fate}`))
    const fate = this.#random.pick(unmet.length > 0 ? unmet : FATES)
    this.drawn.add(`${kind}: ${fate}`)
    if (fate === 'late' || fate === 'twice') this.#held.push(request)
    if (fate === 'unanswered') this.#carryOut(request)
    return fate === 'twice' ? this.#carryOut(request) : [504]
  }

  #carryOut({ method, path, query, body = '' }: Request): Response {
    const name = path.slice('/bucket/'.length)
    const { uploadId, partNumber } = query
    if ('uploads' in query) {
      if (method === 'POST') this.#uploads.set(String(++this.#uploadCount), [])
      return [200, `<Result>${LAST_PAGE}<UploadId>${this.#uploadCount}</UploadId></Result>`]
    }
    if (uploadId !== undefined) {
      const parts = this.#uploads.get(uploadId)
      if (parts === undefined) return [404]
      if (method === 'PUT') parts[Number(partNumber) - 1] = body as Uint8Array
      else this.#uploads.delete(uploadId)
      if (method === 'POST') this.objects.set(name, Buffer.concat(parts))
      return [200, '<Result><ETag>tag</ETag></Result>']
    }
    if (name === '') {
      const rows = [...this.objects].map(
        ([key, { length }]) => `<Contents><Key>${key}</Key><Size>${length}</Size></Contents>`,
      )
      return [200, `<Result>${LAST_PAGE}${rows.sort().join('')}</Result>`]
    }
    if (method === 'PUT') this.objects.set(name, Buffer.from(body))
    else if (method === 'DELETE') this.objects.delete(name)
    else return this.objects.has(name) ? [200, method === 'GET' ? this.objects.get(name)! : ''] : [404]
    return [method === 'DELETE' ? 204 : 200]
  }
}
