// Writes recognisable data, and searches files for it.
import { createHash } from 'node:crypto'
import { readFileSync, readdirSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { seededRandom } from '#src/base/testing.js'
import { keyFileText, testKey } from '#src/storage/encryption/testing.js'
import type { ClusterMember } from '../../support/cluster.js'
import type { RangeResponse } from '../../support/messages.js'
import { waitFor } from '../../support/wait.js'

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

export const filesIn = (directory: string): string[] =>
  (readdirSync(directory, { recursive: true }) as string[])
    .filter((name) => statSync(join(directory, name)).isFile())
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

export const logged = (process: { readonly log: string }, text: string): Promise<unknown> =>
  waitFor(text, () => process.log.includes(text), { timeoutMs: 60_000, detail: () => process.log.slice(-4000) })

const valueOf = (key: string): string => `${SECRET}${createHash('sha512').update(key).digest('hex')}`

/** The acknowledged writes of a test. */
export class Secrets {
  readonly keys: string[] = []

  async put({ client }: ClusterMember, count: number): Promise<void> {
    const lane = async (): Promise<void> => {
      while (count-- > 0) {
        const key = `${SECRET}/${random.bytes(6).toString('hex')}`
        await client.call('KV/Put', { key: Buffer.from(key), value: Buffer.from(valueOf(key)) })
        this.keys.push(key)
      }
    }
    await Promise.all(Array.from({ length: 8 }, lane))
  }

  async addAccounts({ client }: ClusterMember): Promise<void> {
    for (const name of ['c', 'a', 'd', 'b'].map((letter) => SECRET + letter)) {
      await client.call('Auth/UserAdd', { name, options: { no_password: true } })
      await client.call('Auth/RoleAdd', { name })
      await client.call('Auth/RoleGrantPermission', { name, perm: { key: Buffer.from(SECRET) } })
    }
  }

  async missingOn({ client }: ClusterMember): Promise<string[]> {
    const { kvs } = await client.call<RangeResponse>('KV/Range', { key: Buffer.of(0), range_end: Buffer.of(0) })
    const found = new Map(kvs.map(({ key, value }) => [String(key), String(value)]))
    return this.keys.filter((key) => found.get(key) !== valueOf(key))
  }
}
