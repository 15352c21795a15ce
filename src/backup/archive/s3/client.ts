// Client for S3-compatible stores, configured like every AWS tool: by environment variables, profiles, or the metadata
// of a container or instance.

import { Readable } from 'node:stream'
import { HeadBucketCommand, ListObjectsV2Command, S3Client, type S3ClientConfig } from '@aws-sdk/client-s3'
import { defaultProvider } from '@aws-sdk/credential-provider-node'
import { splitBytes } from '../../../base/index.js'
import { loadProfileFiles } from './profile-files.js'

/**
 * Credentials without an expiry time are read again after a minute, so that renewed ones in the same file take effect.
 */
const CREDENTIALS_MS = 60_000
/** The client renews credentials this long before they expire. */
const RENEWED_BEFORE_MS = 300_000
/** Timeout of a connection. A request has three attempts with back-off, or `AWS_MAX_ATTEMPTS`. */
const CONNECT_TIMEOUT_MS = 10_000
/** Longest time without a byte in either direction. */
const SILENT_MAX_MS = 30_000
const DEFAULT_REGION = 'us-east-1'

type Agents = Pick<
  Extract<S3ClientConfig['requestHandler'], { readonly httpsAgent?: unknown }>,
  'httpAgent' | 'httpsAgent'
>

export interface ClientSettings {
  readonly wallMs: () => number
  readonly bucket: string
  /** `AWS_REGION` or `AWS_DEFAULT_REGION`; undefined takes the region of the profile. */
  readonly region: string | undefined
  /** Agents for all connections. The client closes them. */
  readonly agents: Agents
}

export const connectS3 = async ({ wallMs, bucket, region, agents }: ClientSettings): Promise<S3Client> => {
  await loadProfileFiles()
  // This client only resolves the settings from the environment and the profile.
  const { config } = new S3Client({
    ...(region === undefined ? {} : { region }),
    requestHandler: { ...agents, connectionTimeout: CONNECT_TIMEOUT_MS, socketTimeout: SILENT_MAX_MS },
  })
  const { requestHandler } = config
  const named = await regionOf(config)
  const newProvider = () =>
    defaultProvider({
      ignoreCache: true,
      clientConfig: { requestHandler },
      // Region for assuming a role. In `clientConfig` it would also override the region of a single sign-on (SSO).
      parentClientConfig: { region: async () => named },
    })
  let provider = newProvider()
  const endpoint = await config.serviceConfiguredEndpoint?.()
  const settings: S3ClientConfig = {
    // Stores other than Amazon's rarely have a host name for each bucket.
    forcePathStyle: endpoint !== undefined,
    credentials: async () => {
      await loadProfileFiles()
      const found = await provider()
      if (found.expiration !== undefined) return found
      // A provider caches credentials without an expiry time for ever; a new one reads them again.
      provider = newProvider()
      return { ...found, expiration: new Date(wallMs() + RENEWED_BEFORE_MS + CREDENTIALS_MS) }
    },
    requestHandler,
    // With `Expect: 100-continue`, the SDK would send large uploads past our agents, ignoring CAs and proxies.
    expectContinueHeader: false,
  }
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

const regionOf = async ({ region }: S3Client['config']): Promise<string> => {
  try {
    return await region()
  } catch {
    // No region is configured. Start with the default; `regionOfBucket` finds the right one.
    return DEFAULT_REGION
  }
}

interface Refusal {
  /** Region of the bucket, which S3 reports when a request was signed for another region. */
  readonly Region?: string
  readonly $response?: { readonly headers?: Readonly<Record<string, string | undefined>> }
  readonly $metadata?: { readonly httpStatusCode?: number }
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
      const { Region, $response, $metadata } = error as Refusal
      const reported = $response?.headers?.['x-amz-bucket-region'] ?? Region
      if (reported !== undefined && reported !== '') return reported
      // Without a response the region stays unknown. Only the statuses below can mean that the region is wrong.
      if ($metadata?.httpStatusCode === undefined) throw error
      if (![301, 307, 400].includes($metadata.httpStatusCode)) return named
    }
  }
  return named
}
