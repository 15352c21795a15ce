import { SERVER_VERSION, type ServerConfig } from './config/index.js'
import type { Tracing } from '../telemetry/tracing/index.js'
import type { ServerEnvironment } from './environment.js'

/** Returns undefined without tracing, whose code is then not loaded. */
export async function openTracing(config: ServerConfig, env: ServerEnvironment): Promise<Tracing | undefined> {
  const { enabled, address, serviceName, instanceId, samplesPerMillion } = config.tracing
  if (!enabled) return undefined
  const { Tracing } = await import('../telemetry/tracing/index.js')
  const { clock, random, logger } = env
  logger.info('distributed tracing setup enabled')
  const serverVersion = SERVER_VERSION
  return new Tracing({ address, serviceName, instanceId, samplesPerMillion, serverVersion, clock, random, logger })
}
