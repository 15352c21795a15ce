import type { Audit } from '../telemetry/audit/index.js'
import type { ServerConfig } from './config/index.js'
import type { ServerEnvironment } from './environment.js'
import { StartFailed } from './start-failed.js'

/**
 * Returns undefined without an audit log, whose code is then not loaded.
 * @throws StartFailed
 */
export async function openAudit({ audit, name }: ServerConfig, env: ServerEnvironment): Promise<Audit | undefined> {
  if (audit === undefined) return undefined
  const { Audit } = await import('../telemetry/audit/index.js')
  try {
    return await Audit.open(audit, name, env)
  } catch (error) {
    throw new StartFailed('failed to open the audit log', { error })
  }
}
