import { existsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { temporaryDirectory } from './place.ts'

t.test('full snapshots are staged on disk, unless a variable names another directory', async (t) => {
  t.equal(await temporaryDirectory({}), existsSync('/var/tmp') ? '/var/tmp' : tmpdir())
  t.equal(await temporaryDirectory({ TMPDIR: '/x' }), tmpdir())
})
