// Connects the limits of --quorate-limits-file with a member.

import type { ServerConfig } from '../config/index.js'
import type { ServerEnvironment } from '../environment.js'
import type { Limits } from '../limits/index.js'
import { StartFailed } from '../start-failed.js'

/**
 * Returns undefined without a limits file; the code of limits is then not loaded.
 * @throws StartFailed
 */
export async function readLimits(
  { flags }: ServerConfig,
  env: Pick<ServerEnvironment, 'clock' | 'fs' | 'logger' | 'metrics'>,
): Promise<Limits | undefined> {
  const limitsFile = flags['quorate-limits-file']
  if (limitsFile === '') return undefined
  const { Limits } = await import('../limits/index.js')
  const limits = await Limits.read(limitsFile, env)
  if (limits.ok) return limits.value
  throw new StartFailed('failed to read --quorate-limits-file', { path: limitsFile, error: limits.error })
}
