import { linkSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { nodeFileSystem } from '../../host/index.ts'
import { temporaryDirectory } from '#support/host.ts'
import { Cipher } from './cipher.ts'
import { sealedFileSystem } from './sealed-file-system.ts'
import { testKey } from '#support/storage/encryption.ts'

t.test('an encrypted database refuses the operations that would treat its stored bytes as plain', async (t) => {
  const fs = sealedFileSystem(nodeFileSystem(), new Cipher([testKey('a')]))
  const path = join(temporaryDirectory(t), 'db')
  const file = await fs.open(path, 'create')
  await file.writeDurably(Buffer.from('a secret'), 0)
  const stored = readFileSync(path)
  t.notOk(stored.includes('a secret'))

  await t.rejects(file.truncate(1), /a sealed file cannot be resized/)
  await t.rejects(file.preallocate(4096), /a sealed file cannot be resized/)
  t.throws(() => file.readNow(Buffer.alloc(1), 0), /a sealed file has no blocking reads/)
  t.ok(readFileSync(path).equals(stored))
  t.same([await file.sizeBytes(), Buffer.from(await file.read(2, 6)).toString()], [8, 'secret'])
  linkSync(path, `${path}.link`)
  t.equal(await file.linkCount(), 2)
  await file.close()
})
