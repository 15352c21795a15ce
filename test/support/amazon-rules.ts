// Requests that Amazon S3 refuses, but that other servers may accept.
import { createHash } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { crc32 } from '@node-rs/crc32'

const PART_BYTES_MIN = 5 * 1024 * 1024
const PARTS_MAX = 10_000

interface Upload {
  /** Its creation has named a checksum algorithm. */
  readonly hasChecksums: boolean
  readonly parts: Map<number, { readonly sizeBytes: number; readonly checksum: string }>
}

export class AmazonRules {
  /** The newest upload of each object. */
  readonly #uploads = new Map<string, Upload>()

  /** Returns the code of the error with which a request is refused. */
  refusalOf({ method, url = '', headers }: IncomingMessage, body: Buffer): string | undefined {
    const { pathname, searchParams: query } = new URL(url, 'http://storage')
    if (method === 'PUT' && headers['content-length'] === undefined) return 'MissingContentLength'
    const hash = String(headers['x-amz-content-sha256'])
    if (hash.length === 64 && hash !== createHash('sha256').update(body).digest('hex'))
      return 'XAmzContentSHA256Mismatch'
    const checksum = Buffer.from(crc32(body).toString(16).padStart(8, '0'), 'hex').toString('base64')
    const given = headers['x-amz-checksum-crc32']
    if (method === 'PUT' && given !== undefined && given !== checksum) return 'BadDigest'
    if (method === 'POST' && query.has('uploads'))
      this.#uploads.set(pathname, { hasChecksums: 'x-amz-checksum-algorithm' in headers, parts: new Map() })
    const upload = query.has('uploadId') ? this.#uploads.get(pathname) : undefined
    if (upload === undefined) return undefined
    if (method === 'POST') return completionRefusal(upload, String(body))
    if (method !== 'PUT') return undefined
    const number = Number(query.get('partNumber'))
    if (!(number >= 1 && number <= PARTS_MAX)) return 'InvalidArgument'
    if (upload.hasChecksums && given === undefined) return 'InvalidRequest'
    upload.parts.set(number, { sizeBytes: body.length, checksum })
    return undefined
  }
}

function completionRefusal({ hasChecksums, parts }: Upload, xml: string): string | undefined {
  const listed = xml.split('<Part>').slice(1)
  for (const [i, text] of listed.entries()) {
    const field = (name: string): string | undefined => new RegExp(`<${name}>([^<]*)`).exec(text)?.[1]
    if (Number(field('PartNumber')) !== i + 1) return 'InvalidPartOrder'
    const part = parts.get(i + 1)
    if (part === undefined || field('ChecksumCRC32') !== (hasChecksums ? part.checksum : undefined))
      return 'InvalidPart'
    if (part.sizeBytes < PART_BYTES_MIN && i + 1 < listed.length) return 'EntityTooSmall'
  }
  return listed.length === 0 ? 'MalformedXML' : undefined
}
