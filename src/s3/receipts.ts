// Makes a write fail unless its response has an ETag or an upload ID. The status 200 proves nothing: a store sends it
// before it completes an upload, and a proxy sends it with its own page. The SDK notices an error in such a response
// only if the body ends exactly with `</Error>`.

import { HeadObjectCommand, type HeadObjectCommandInput, type S3Client } from '@aws-sdk/client-s3'

const RECEIPTS: Readonly<Record<string, 'ETag' | 'UploadId'>> = {
  PutObjectCommand: 'ETag',
  // Without an upload ID, the uploader would send each part as a plain write to the name of the whole object.
  CreateMultipartUploadCommand: 'UploadId',
  UploadPartCommand: 'ETag',
  CompleteMultipartUploadCommand: 'ETag',
}

/** Installs the check as middleware, so that it also covers the requests that the SDK's uploader makes. */
export function requireWriteConfirmation(client: S3Client): void {
  client.middlewareStack.add(
    (next, { commandName = '' }) =>
      async (args) => {
        const result = await next(args)
        const field = RECEIPTS[commandName]
        const output = result.output as { ETag?: string; UploadId?: string }
        if (field === undefined || output[field]) return result
        // Older Ceph completes an upload with an empty ETag (their issue 58879), so ask for the stored object's ETag.
        if (commandName === 'CompleteMultipartUploadCommand' && output.ETag === '') {
          const { Bucket, Key } = args.input as HeadObjectCommandInput
          if ((await client.send(new HeadObjectCommand({ Bucket, Key }))).ETag) return result
        }
        throw new Error(`the store has not confirmed a write: its response has no ${field}`)
      },
    { step: 'initialize', name: 'demandReceipts', override: true },
  )
}
