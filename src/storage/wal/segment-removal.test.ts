import { linkSync, readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { nodeFileSystem } from '../../host/index.ts'
import { temporaryDirectory } from '#support/host.ts'
import { removeSegments } from './segment-removal.ts'

t.test('a hard-linked copy of a removed segment stays whole', async (t) => {
  const [directory, copies] = [temporaryDirectory(t), temporaryDirectory(t)]
  const content = Buffer.alloc(4096, 'entry')
  for (const name of ['0.wal', '1.wal']) writeFileSync(join(directory, name), content)
  linkSync(join(directory, '0.wal'), join(copies, '0.wal'))
  await removeSegments(nodeFileSystem(), directory, ['0.wal', '1.wal'], 512)
  t.same(readdirSync(directory), [])
  t.ok(readFileSync(join(copies, '0.wal')).equals(content))
})
