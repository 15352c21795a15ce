import t from 'tap'
import { nodeFileSystem } from '../../host/index.ts'
import { temporaryDirectory } from '#support/host.ts'
import { changedOf, foreignInArchive, plant } from '#support/storage/foreign-files.ts'
import { DirectoryStore } from './directory-store.ts'

t.test('an archiver removes what another has left unfinished, and nothing else', async (t) => {
  const [fs, path] = [nodeFileSystem(), temporaryDirectory(t)]
  const killed = new DirectoryStore({ fs: { ...fs, remove: async () => undefined }, path, writer: '0000000a' })
  await killed.prepare()
  await t.rejects(killed.save((async function* () {})(), () => Promise.reject(new Error('killed'))))
  t.equal((await fs.list(path)).length, 2)
  const foreign = foreignInArchive(path)
  await plant(fs, foreign)
  await new DirectoryStore({ fs, path, writer: '0000000b' }).prepare()
  t.same([await changedOf(fs, foreign), (await fs.list(path)).length], [[], foreign.length])
})
