export interface S3Location {
  readonly bucket: string
  /** Key prefix, without slashes around it; may be empty. */
  readonly prefix: string
}

/** Parses `s3://bucket/prefix`. Returns undefined for any other text. */
export function parseS3Url(url: string): S3Location | undefined {
  const [, bucket, path = ''] = /^s3:\/\/([\w.-]+)((?:\/[^/]+)*)\/?$/.exec(url) ?? []
  return bucket === undefined ? undefined : { bucket, prefix: path.slice(1) }
}
