// Settings of a client for S3-compatible stores, found as by every AWS tool: in environment variables, profiles, or the
// metadata of a container or instance.

import type { AgentOptions } from 'node:http'
import { S3Client, type S3ClientConfig } from '@aws-sdk/client-s3'
import { defaultProvider } from '@aws-sdk/credential-provider-node'
import { systemClock } from '../host/index.ts'
import { type Warn, readCaBundle } from '../trust/index.ts'
import { s3HttpAgents } from './agents.ts'
import { loadProfileFiles } from './profile-files.ts'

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

export interface S3Environment {
  readonly wallMs: () => number
  /** `AWS_REGION` or `AWS_DEFAULT_REGION`; undefined takes the region of the profile. */
  readonly region: string | undefined
  /** Agents for all connections. The client closes them. */
  readonly agents: Agents
}

/**
 * Returns the environment of this process. `connections` adds options to its agents.
 * @throws Error if the file of `AWS_CA_BUNDLE` cannot be read
 */
export function s3Environment(warn?: Warn, connections?: AgentOptions): S3Environment {
  const { AWS_CA_BUNDLE: caFile, AWS_REGION, AWS_DEFAULT_REGION } = process.env
  return {
    wallMs: () => systemClock.wallMs(),
    region: AWS_REGION || AWS_DEFAULT_REGION || undefined,
    agents: s3HttpAgents(caFile ? readCaBundle(caFile, warn) : undefined, connections),
  }
}

/** Returns the settings of a client, and the configured region, which need not be the bucket's. Sends no request. */
export async function s3Settings({ wallMs, region, agents }: S3Environment) {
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
  return { settings, region: named }
}

const regionOf = async ({ region }: S3Client['config']): Promise<string> => {
  try {
    return await region()
  } catch {
    // No region is configured. Start with the default: the store's refusal names the right one.
    return DEFAULT_REGION
  }
}
