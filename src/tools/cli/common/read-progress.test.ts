import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { nodeFileSystem } from '../../../host/index.ts'
import { temporaryDirectory } from '#support/host.ts'
import { ReadProgress } from './read-progress.ts'

t.test('counts the bytes of listed files once, whichever way they are read', async (t) => {
  const directory = temporaryDirectory(t)
  const [a, b, other] = [join(directory, 'a'), join(directory, 'b'), join(directory, 'other')]
  for (const path of [a, b, other]) writeFileSync(path, Buffer.alloc(100))
  const shares: number[] = []
  const files = [a, b].map((name) => ({ name, sizeBytes: 100 }))
  const fs = new ReadProgress(files, (share) => shares.push(share)).trackFiles(nodeFileSystem())
  const file = await fs.open(a, 'read')
  t.equal((await file.read(0, 50)).length, 50)
  t.equal(file.readNow(new Uint8Array(80), 50), 50)
  await file.read(0, 100)
  await file.close()
  await fs.readFile(other)
  await fs.readFile(b)
  t.same(shares, [0.25, 0.5, 1])
})
