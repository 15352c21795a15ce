// Client for the archive's bucket.

import { Readable } from 'node:stream'
import { HeadBucketCommand, ListObjectsV2Command, S3Client, type S3ServiceException } from '@aws-sdk/client-s3'
import { splitBytes } from '../../../base/index.ts'
import { type S3Environment, reportedRegion, s3Settings } from '../../../s3/index.ts'

export const connectS3 = async ({ bucket, ...env }: S3Environment & { readonly bucket: string }): Promise<S3Client> => {
  const { settings, region: named } = await s3Settings(env)
  let asked: Promise<string> | undefined
  const client = new S3Client({
    ...settings,
    region: () =>
      (asked ??= regionOfBucket(new S3Client({ ...settings, region: named }), bucket, named).catch((error: unknown) => {
        asked = undefined
        throw error
      })),
  })
  // Send the body in small pieces. Over TLS, the socket's idle timeout sees no progress within one write, and would end
  // a slow upload. This middleware runs for each attempt, after signing.
  client.middlewareStack.add(
    (next) => (args) => {
      const request = args.request as { readonly body?: unknown }
      if (!(request.body instanceof Uint8Array)) return next(args)
      const body = Readable.from(splitBytes(request.body))
      return next({ ...args, request: Object.assign(Object.create(request) as object, request, { body }) })
    },
    { step: 'deserialize', priority: 'low' },
  )
  return client
}

/**
 * Returns the region `named` if the bucket accepts it, or else the region that S3's error reports. Both a listing and
 * `HEAD` are tried: some regions report it only in a response body, and some only in response to `HEAD`.
 */
const regionOfBucket = async (client: S3Client, bucket: string, named: string): Promise<string> => {
  const requests = [new ListObjectsV2Command({ Bucket: bucket, MaxKeys: 1 }), new HeadBucketCommand({ Bucket: bucket })]
  for (const request of requests) {
    try {
      await client.send(request)
      return named
    } catch (error) {
      const reported = reportedRegion(error)
      if (reported !== undefined) return reported
      const { $metadata } = error as Partial<S3ServiceException>
      // Without a response the region stays unknown. Only the statuses below can mean that the region is wrong.
      if ($metadata?.httpStatusCode === undefined) throw error
      if (![301, 307, 400].includes($metadata.httpStatusCode)) return named
    }
  }
  return named
}
