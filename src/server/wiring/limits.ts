// Connects the limits of --quorate-limits-file with a member.

import type { ServerConfig } from '../config/index.ts'
import type { ServerEnvironment } from '../environment.ts'
import type { Limits } from '../limits/index.ts'
import { StartFailed } from '../start-failed.ts'

/**
 * Reads --quorate-limits-file. Without that flag, returns undefined and does not load the code for limits.
 * @throws StartFailed
 */
export async function readLimits(
  { flags }: ServerConfig,
  env: Pick<ServerEnvironment, 'clock' | 'fs' | 'logger' | 'metrics'>,
): Promise<Limits | undefined> {
  const limitsFile = flags['quorate-limits-file']
  if (limitsFile === '') return undefined
  const { Limits } = await import('../limits/index.ts')
  const limits = await Limits.read(limitsFile, env)
  if (limits.ok) return limits.value
  throw new StartFailed('failed to read --quorate-limits-file', { path: limitsFile, error: limits.error })
}
