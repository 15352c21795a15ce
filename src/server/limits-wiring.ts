// Connects the limits of --quorate-limits-file with a member.

import type { Steps } from '../core/mvcc/index.js'
import type { Status } from '../env/index.js'
import type { MemberParts } from '../member/index.js'
import type { ServerConfig } from './config/index.js'
import type { ServerEnvironment } from './environment.js'
import type { Limits } from './limits/index.js'
import { StartFailed } from './start-failed.js'

type Admit = NonNullable<MemberParts['admit']>
type Check = Steps<Status | undefined>

/**
 * Returns undefined without a limits file; the code of limits is then not loaded.
 * @throws StartFailed
 */
export async function readLimits(
  { limitsFile }: ServerConfig,
  env: Pick<ServerEnvironment, 'clock' | 'fs' | 'logger' | 'metrics'>,
): Promise<Limits | undefined> {
  if (limitsFile === '') return undefined
  const { Limits } = await import('./limits/index.js')
  const limits = await Limits.read(limitsFile, env)
  if (limits.ok) return limits.value
  throw new StartFailed('failed to read --quorate-limits-file', { path: limitsFile, error: limits.error })
}

/** Returns a check of writes by `limits`, and then by `admit`. */
export const withLimits = (limits: { readonly admit: Admit } | undefined, admit: Admit): Admit =>
  limits === undefined
    ? admit
    : (request) => {
        const [first, second] = [limits.admit(request), admit(request)]
        return first === undefined || second === undefined ? (first ?? second) : firstRefusal(first, second)
      }

function* firstRefusal(first: Check, second: Check): Check {
  return (yield* first) ?? (yield* second)
}
