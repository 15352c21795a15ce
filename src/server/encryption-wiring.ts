// Loads encryption at rest when its flag is given, and refuses an encrypted member without it.

import type { ServerConfig } from '../config/index.js'
import { KeyRefused } from '../env/index.js'
import { isEncrypted } from '../storage/index.js'
import type { ServerEnvironment } from './environment.js'

/** Returns the environment in which the member's data is opened. @throws KeyRefused before anything is written */
export async function withEncryption(
  config: ServerConfig,
  env: ServerEnvironment,
  onProgress: () => void,
): Promise<ServerEnvironment> {
  const { encryptionKeys, memberDir } = config
  if (encryptionKeys === '') {
    if (env.storage !== undefined || !(await isEncrypted(env.fs, memberDir))) return env
    throw new KeyRefused(`${memberDir} is encrypted: start this member with --quorate-encryption-keys`)
  }
  if (env.storage !== undefined) throw new KeyRefused('--quorate-encryption-keys needs a data directory')
  const { MemberEncryption } = await import('../encryption/index.js')
  const encryption = await MemberEncryption.open(encryptionKeys, config, { ...env, onProgress })
  return { ...env, fs: encryption.fs, encryption }
}
