// Builds a catalogue as releases up to 0.9.0 could leave it: one table ends with the deletion of a user, and the next
// one begins with that user. The next opening makes a fourth table in level 0, so LevelDB compacts at once, and takes
// only the first of the two.
import { ClassicLevel } from 'classic-level'
import { seededRandom } from '#support/base.ts'
import type { RowSource } from '#src/env/index.ts'

/** Byte of the bucket `authUsers`. */
const USERS = 3
const TABLE_BYTES = 2 ** 20

/** Names and sizes of the users that are not deleted. The last change of `b` is only in the journal. */
export const SPLIT_STORE_USERS = ['a 1040000', 'b 4', 'z 1']

export async function usersOf(source: RowSource): Promise<string[]> {
  const users: string[] = []
  for await (const slice of source.scan('authUsers', new Uint8Array(0), undefined))
    users.push(...slice.map(({ key, value }) => `${String.fromCharCode(key[0]!)} ${value.length}`))
  return users
}

export async function makeSplitStore(path: string): Promise<void> {
  const random = seededRandom(1)
  const user = (name: string, moreBytes = 0): Buffer =>
    Buffer.concat([Buffer.of(USERS), Buffer.from(name), random.bytes(moreBytes)])
  const run = async (work: (level: ClassicLevel<Buffer, Buffer>) => Promise<void>): Promise<void> => {
    const options = { keyEncoding: 'buffer', valueEncoding: 'buffer', maxFileSize: TABLE_BYTES }
    const level = new ClassicLevel<Buffer, Buffer>(path, options)
    await level.open()
    await work(level).finally(() => level.close())
  }
  // The long name fills the table, and makes a record of the MANIFEST longer than two blocks.
  const deleted = user('k', 40_000)
  await run(async (level) => {
    await level.put(user('a'), random.bytes(1_040_000))
    for (const key of [deleted, user('z')]) await level.put(key, Buffer.alloc(1))
  })
  await run(async (level) => {
    level.snapshot()
    await level.del(deleted)
    await level.compactRange(user('a'), user('z'))
  })
  for (const size of [1, 2, 3, 4]) await run((level) => level.put(user('b'), Buffer.alloc(size)))
}
