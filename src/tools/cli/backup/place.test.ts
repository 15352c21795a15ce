import { existsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { temporaryFolder } from './place.js'

t.test('full snapshots lie on a disk on their way, unless a variable names a folder', async (t) => {
  t.equal(await temporaryFolder({}), existsSync('/var/tmp') ? '/var/tmp' : tmpdir())
  t.equal(await temporaryFolder({ TMPDIR: '/x' }), tmpdir())
})
