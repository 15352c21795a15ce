// All known differences between the gateways of 3.7 and 3.5.30. Each rule converts the reference's response to that of
// 3.7.
import type { GatewayCall } from './calls.ts'
import type { CurlResponse } from './curl.ts'

interface Delta {
  readonly why: string
  readonly change: (answer: CurlResponse, call: GatewayCall) => CurlResponse
}

type Fields = Readonly<Record<string, unknown>>

/** Applies `change` to the fields of each object in the body. */
const inBody = (change: (fields: Fields) => Fields) => (answer: CurlResponse) => ({
  ...answer,
  body: typeof answer.body === 'string' ? answer.body : answer.body.map((value) => change(value as Fields)),
})

const NEW_IN_STATUS = {
  version: '3.7.3',
  storageVersion: '3.7.0',
  dbSizeQuota: '2147483648',
  downgradeInfo: {},
}

const DELTAS: readonly Delta[] = [
  {
    why: 'errors no longer repeat their text as `error`',
    change: inBody((fields) => {
      const { error, ...others } = fields
      return typeof error === 'string' ? others : fields
    }),
  },
  {
    why: 'the status tells more',
    change: (answer, { path }) =>
      path !== '/v3/maintenance/status' || answer.status !== 200
        ? answer
        : inBody((fields) => ({ ...fields, ...NEW_IN_STATUS }))(answer),
  },
  {
    why: 'HashKV tells which revision it is about',
    change: (answer, { path }) =>
      path !== '/v3/maintenance/hashkv'
        ? answer
        : inBody((fields) => ({ ...fields, hash_revision: (fields['header'] as Fields)['revision'] }))(answer),
  },
]

export const as37 = (call: GatewayCall, answer: CurlResponse): CurlResponse =>
  DELTAS.reduce((changed, { change }) => change(changed, call), answer)
