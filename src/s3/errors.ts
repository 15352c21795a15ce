// Explains errors of an object store and how to fix them.

import { UNKNOWN_CA } from '../trust/index.ts'
import { profileFilePaths } from './profile-files.ts'

interface ServiceError {
  readonly name?: string
  readonly message?: string
  readonly code?: string
  readonly Region?: string
  readonly $response?: { readonly headers?: Readonly<Record<string, string | undefined>> }
  readonly $metadata?: { readonly httpStatusCode?: number }
}

/** The proxy has opened no connection to the store. */
export class ProxyTunnelFailed extends Error {}

export const hasStatus = (error: unknown, ...statuses: readonly number[]): boolean =>
  statuses.includes((error as ServiceError).$metadata?.httpStatusCode ?? 0)

/** Returns the region of the bucket, which S3 reports when a request was signed for another region. */
export const reportedRegion = (error: unknown): string | undefined => {
  const { Region, $response } = error as ServiceError
  return ($response?.headers?.['x-amz-bucket-region'] ?? Region) || undefined
}

/**
 * Turns an error of the SDK into a message for the operator. `permission` names the operation that was tried.
 * `hasChecksum` says that the request had an optional checksum, which some stores reject.
 */
export const explainS3Error = (url: string, permission: string, cause: unknown, hasChecksum = false): Error => {
  const error = cause as ServiceError
  // Google Cloud Storage refuses checksums with 412.
  const isUnknown = hasChecksum && (hasStatus(error, 400, 411, 412, 501) || error.name === 'SignatureDoesNotMatch')
  return new Error(`${url}: ${reasonOf(permission, error)}${isUnknown ? CHECKSUM_ADVICE : adviceOf(error)}`, { cause })
}

const CHECKSUM_ADVICE =
  '; for a store that does not know checksums of requests, set AWS_REQUEST_CHECKSUM_CALCULATION=when_required'

/** Returns the remedy for a request that has not reached the store, or ''. */
function adviceOf(error: ServiceError): string {
  const { code, message = '' } = error
  if (isUnreached(error)) return '; where only a proxy leads out, set HTTPS_PROXY'
  if (code === 'ERR_INVALID_URL' || isPlainStore(error))
    return '; the endpoint in AWS_ENDPOINT_URL_S3 must begin with http:// or https://, whichever the store speaks'
  return message.includes(UNKNOWN_CA) ? '; name the file of a private CA in AWS_CA_BUNDLE' : ''
}

const isPlainStore = (error: ServiceError): boolean =>
  !(error instanceof ProxyTunnelFailed) && /wrong version number|packet length too long/.test(error.message ?? '')

/** Reports whether the host did not respond, not even to refuse the connection. */
const isUnreached = ({ code = '', message = '' }: ServiceError): boolean =>
  ['ENOTFOUND', 'EAI_AGAIN', 'ETIMEDOUT', 'EHOSTUNREACH', 'ENETUNREACH'].includes(code) ||
  message.includes('did not establish a connection')

const reasonOf = (permission: string, error: ServiceError): string => {
  const { name = '', message = '', code } = error
  switch (name) {
    case 'NoSuchBucket':
      return 'no such bucket'
    case 'CredentialsProviderError':
      return `no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE to a [section] of ${profileFilePaths().join(' or ')} (${message})`
    case 'ExpiredToken':
    case 'ExpiredTokenException':
    case 'TokenRefreshRequired':
      return 'the credentials have expired'
    case 'InvalidAccessKeyId':
    case 'SignatureDoesNotMatch':
      return `the credentials are wrong (${name})`
  }
  if (isPlainStore(error)) return 'the store does not speak TLS'
  // The missing permission is for the KMS key, not for the bucket. S3's own message names it.
  if (hasStatus(error, 403) && message.includes('kms:')) return `${name}: ${message}`
  if (name === 'RequestTimeTooSkewed') return `the clock of this machine is wrong (${name})`
  if (name === 'InvalidObjectState') return `the object is in a storage class that cannot be read at once (${name})`
  if (hasStatus(error, 403)) return `the user may not ${permission} (${name})`
  if (hasStatus(error, 404) && permission === 'list the bucket') return 'no such bucket'
  if (hasStatus(error, 407)) return 'the proxy demands a user and password: HTTP_PROXY=http://user:password@host:port'
  // For an empty body or a proxy's page, the SDK's message says nothing, or is advice for programmers.
  const status = error.$metadata?.httpStatusCode ?? 0
  const isBare = status >= 300 && /^Unknown(Error)?$|Deserialization error/.test(message)
  const text = isBare ? `a response with the status ${status}` : message === name ? '' : message
  const kind = code ?? (name === 'Error' ? '' : name)
  return [kind, text].filter((part) => part !== '').join(': ')
}
