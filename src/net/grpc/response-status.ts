// Reads the status of a dialled call from its header fields, or from the reset of its stream.

import { Code, type Status } from '../../env/index.ts'
import { headerText } from './header-text.ts'
import type { HeaderField } from '../hpack/index.ts'
import { Http2Error } from '../http2/index.ts'

const OK: Status = { code: Code.ok, message: '' }

export function grpcStatusIn(fields: readonly HeaderField[]): Status | undefined {
  const code = valueIn(fields, 'grpc-status')
  if (code === undefined) return undefined
  return code === '0' ? OK : { code: codeOf(code), message: decodeText(valueIn(fields, 'grpc-message') ?? '') }
}

export function httpFailureIn(fields: readonly HeaderField[]): Status | undefined {
  const http = valueIn(fields, ':status') ?? '200'
  if (http === '200' || http.startsWith('1')) return undefined
  return { code: HTTP_CODES[Number(http)] ?? Code.unknown, message: `Received HTTP status code ${http}` }
}

export const resetStatus = (code: number): Status =>
  RESETS[code] ?? { code: Code.internal, message: `Received RST_STREAM with code ${code}` }

function valueIn(fields: readonly HeaderField[], name: string): string | undefined {
  for (const field of fields) if (field.name === name) return field.value
  return undefined
}

export const NO_STATUS: Status = {
  code: Code.internal,
  message: 'Received RST_STREAM with code 0 (Call ended without gRPC status)',
}

/** gRPC status for each RST_STREAM code. They match those of grpc-js, which quorate's other clients use. */
const RESETS: Readonly<Record<number, Status>> = {
  [Http2Error.noError]: NO_STATUS,
  [Http2Error.internalError]: {
    code: Code.internal,
    message: 'Received RST_STREAM with code 2 (Internal server error)',
  },
  [Http2Error.refusedStream]: { code: Code.unavailable, message: 'Stream refused by server' },
  [Http2Error.cancel]: { code: Code.canceled, message: 'Call cancelled' },
  [Http2Error.enhanceYourCalm]: {
    code: Code.resourceExhausted,
    message: 'Bandwidth exhausted or memory limit exceeded',
  },
  [Http2Error.inadequateSecurity]: { code: Code.permissionDenied, message: 'Protocol not secure enough' },
}

/** gRPC code by HTTP status, for responses without a gRPC status, such as those of a proxy. */
const HTTP_CODES: Readonly<Record<number, Code>> = {
  400: Code.internal,
  401: Code.unauthenticated,
  403: Code.permissionDenied,
  404: Code.unimplemented,
  429: Code.unavailable,
  502: Code.unavailable,
  503: Code.unavailable,
  504: Code.unavailable,
}

const codeOf = (text: string): Code => (/^(?:\d|1[0-6])$/.test(text) ? (Number(text) as Code) : Code.unknown)

/** Decodes the percent-encoding of a grpc-message; an invalid sequence stays as it is. */
const decodeText = (text: string): string =>
  headerText(text.replace(/%([0-9a-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16))))
