// Predicts the audit lines of a history from its requests and responses, with a model of the keys and their leases.
import type { AuditLine } from '#src/telemetry/audit/index.ts'
import type { Outcome } from '../../support/grpc-client.ts'
import type { Operation } from './operation.ts'

interface Request {
  readonly key?: Buffer
  readonly range_end?: Buffer
  readonly lease?: string
  readonly ignore_lease?: boolean
  readonly ID?: string
  readonly perm?: Request
  readonly compare?: readonly Request[]
  readonly success?: readonly Readonly<Record<string, Request>>[]
  readonly failure?: Request['success']
}

interface Response {
  readonly succeeded?: boolean
  readonly responses?: readonly { readonly response_txn?: Response }[]
}

const OPS: Readonly<Record<string, string>> = {
  Put: 'put',
  Range: 'get',
  DeleteRange: 'delete',
  request_put: 'put',
  request_range: 'get',
  request_delete_range: 'delete',
  compare: 'compare',
  RoleGrantPermission: 'permission',
  RoleRevokePermission: 'permission',
}

const latin1 = (bytes?: Buffer): string => bytes?.toString('latin1') ?? ''
const decoded = (text = ''): string => text.replace(/%(..)/g, (_, hex: string) => latin1(Buffer.from(hex, 'hex')))

/** Returns a line in the form of `AuditModel.expected`. */
export const factsOf = ({
  call,
  user,
  outcome,
  error,
  revisionBefore,
  revision,
  keys = [],
  deleted = [],
}: AuditLine): string =>
  JSON.stringify({
    call,
    user,
    outcome,
    error,
    revisionBefore,
    revision,
    keys: keys.map(({ op, key, end }) => [op, decoded(key), decoded(end)]),
    deleted: deleted.map((key) => decoded(key)).sort(),
  })

export class AuditModel {
  readonly expected: string[] = []
  /** Lease of each key. */
  readonly #leases = new Map<string, string>()
  #revision = 1

  note({ method, request }: Operation, user: string | undefined, result: Outcome<object>): void {
    const call = method.split('/')[1]!
    const steps = stepsOf(call, request, result.ok ? result.value : undefined)
    const deleted: string[] = []
    const remove = (isHit: (key: string, lease: string) => boolean): void => {
      for (const [key, lease] of this.#leases) if (isHit(key, lease) && this.#leases.delete(key)) deleted.push(key)
    }
    const keys = steps.map(([op, step]) => [op, latin1(step.key), latin1(step.range_end)] as const)
    const revisionBefore = this.#revision
    if (result.ok) {
      for (const [i, [op, key, end]] of keys.entries()) {
        const { lease = '0', ignore_lease: keepsLease = false } = steps[i]![1]
        if (op === 'put' && !keepsLease) this.#leases.set(key, lease)
        if (op === 'delete') remove((one) => (end === '' ? one === key : one >= key && (end === '\0' || one < end)))
      }
      if (call === 'LeaseRevoke') remove((_, lease) => lease === (request as Request).ID)
      if (deleted.length > 0 || keys.some(([op]) => op === 'put')) this.#revision++
    }
    const error = result.ok ? undefined : result.failure.details
    const outcome =
      error === undefined ? 'ok' : /permission denied|user name is empty/.test(error) ? 'denied' : 'failed'
    const revision = this.#revision
    this.expected.push(
      JSON.stringify({ call, user, outcome, error, revisionBefore, revision, keys, deleted: deleted.sort() }),
    )
  }
}

function stepsOf(name: string, request: Request, response: Response | undefined): (readonly [string, Request])[] {
  const op = OPS[name]
  if (op !== undefined) return [[op, request.perm ?? request]]
  const { compare = [], success = [], failure = [] } = request
  const ops = response === undefined ? [...success, ...failure] : response.succeeded === true ? success : failure
  return [
    ...compare.flatMap((one) => stepsOf('compare', one, undefined)),
    ...ops.flatMap((one, i) =>
      Object.entries(one).flatMap(([field, inner]) => stepsOf(field, inner, response?.responses?.[i]?.response_txn)),
    ),
  ]
}
