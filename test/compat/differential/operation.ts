// One call of a history, as plain data: generated from a seed, sent to both servers, printed on a difference.
import { show } from '../../support/show.ts'

export interface Operation {
  /** Name as in GrpcClient: `KV/Put`. `Lease/LeaseKeepAlive` is one renewal over a separate stream. */
  readonly method: string
  readonly request: object
  /** Whether the operation only reads, and so may run together with adjacent reads. */
  readonly reads: boolean
}

export const read = (method: string, request: object): Operation => ({ method, request, reads: true })
export const write = (method: string, request: object): Operation => ({ method, request, reads: false })

export const showOperation = ({ method, request }: Operation): string => `${method} ${show(request)}`
