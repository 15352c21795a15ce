import { linkSync, readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { nodeFileSystem } from '../../host/index.js'
import { temporaryFolder } from '../../host/testing.js'
import { removeSegments } from './segment-removal.js'

t.test('a hard-linked copy of a removed segment stays whole', async (t) => {
  const [folder, copies] = [temporaryFolder(t), temporaryFolder(t)]
  const content = Buffer.alloc(4096, 'entry')
  for (const name of ['0.wal', '1.wal']) writeFileSync(join(folder, name), content)
  linkSync(join(folder, '0.wal'), join(copies, '0.wal'))
  await removeSegments(nodeFileSystem(), folder, ['0.wal', '1.wal'], 512)
  t.same(readdirSync(folder), [])
  t.ok(readFileSync(join(copies, '0.wal')).equals(content))
})
