// Writes recognisable data, and searches files for it.
import { createHash } from 'node:crypto'
import { readFileSync, readdirSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { seededRandom } from '#support/base.ts'
import { keyFileText, testKey } from '#support/storage/encryption.ts'
import type { ClusterMember } from '../../support/cluster.ts'
import { Ledger } from '../../support/ledger.ts'

const random = seededRandom()

/** Part of every key, value, user name and role name. Compression leaves its first use in a block readable. */
export const SECRET = 'Zq7xW3jK'

/** Replaces the key file in `directory`, and returns the flag that names it. */
export const keysFlag = (directory: string, ...ids: readonly string[]): string => {
  const path = join(directory, 'keys')
  writeFileSync(`${path}.new`, keyFileText(...ids.map((id) => testKey(id))))
  renameSync(`${path}.new`, path)
  return `--quorate-encryption-keys=${path}`
}

/** A running process may rename a file after it was listed. */
export const filesIn = (directory: string): string[] =>
  (readdirSync(directory, { recursive: true }) as string[])
    .filter((name) => statSync(join(directory, name), { throwIfNoEntry: false })?.isFile())
    .sort()

/** Like `grep -rl`, for the secret and for the membership in log and `.snap` files. */
export const plainFiles = (directory: string): string[] =>
  filesIn(directory).filter((name) => {
    const bytes = readFileSync(join(directory, name))
    return bytes.includes(SECRET) || bytes.includes('peerURLs')
  })

/** Changes with every write to a file in the directory. */
export const stampOf = (directory: string): string[] =>
  filesIn(directory).map((name) => `${name} ${statSync(join(directory, name)).mtimeMs}`)

/** Returns a ledger whose keys and values contain the secret. */
export const secretLedger = (): Ledger =>
  new Ledger({
    lanes: 8,
    nextPair: () => {
      const key = `${SECRET}/${random.bytes(6).toString('hex')}`
      return { key, value: `${SECRET}${createHash('sha512').update(key).digest('hex')}` }
    },
  })

export const addSecretUsers = async ({ client }: ClusterMember): Promise<void> => {
  for (const name of ['c', 'a', 'd', 'b'].map((letter) => SECRET + letter)) {
    await client.call('Auth/UserAdd', { name, options: { no_password: true } })
    await client.call('Auth/RoleAdd', { name })
    await client.call('Auth/RoleGrantPermission', { name, perm: { key: Buffer.from(SECRET) } })
  }
}
