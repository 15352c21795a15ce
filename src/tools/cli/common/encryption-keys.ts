// The key file of commands that read or write encrypted data. The flag has the same name as the server's.

import { type SecretKey, readKeyFile } from '../../../storage/encryption/index.ts'
import { nodeFileSystem } from '../../../host/index.ts'
import { type Flag, type FlagValues, textFlag } from './flags.ts'

export const ENCRYPTION_KEYS_FLAG: Flag = textFlag(
  'quorate-encryption-keys',
  '',
  'file with the keys of encrypted archives and data directories',
)

/**
 * Returns no keys for an empty path.
 * @throws KeyRefused
 */
export const readEncryptionKeys = async (path: string): Promise<readonly SecretKey[]> =>
  path === '' ? [] : readKeyFile(nodeFileSystem(), path)

export const encryptionKeysFromFlags = (flags: FlagValues): Promise<readonly SecretKey[]> =>
  readEncryptionKeys(flags.text(ENCRYPTION_KEYS_FLAG.name))
