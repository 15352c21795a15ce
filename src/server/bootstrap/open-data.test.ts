import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { index } from '../../base/index.ts'
import { StoreFileCorrupt } from '../../env/index.ts'
import { nodeFileSystem } from '../../host/index.ts'
import { temporaryDirectory } from '#support/host.ts'
import { SnapshotLost } from '../../member/index.ts'
import { withRemedies } from './open-data.ts'
import { slashed } from '#support/host/platform.ts'
import { matches } from '#support/match.ts'

t.test('reports a lost state with the data that was kept and the remedies', async (t) => {
  const memberDir = slashed(temporaryDirectory(t))
  const parts = { fs: nodeFileSystem() }
  const wayOut = 'remove the member from its cluster .* a copy or a snapshot only if no other member has data'
  const damaged = await withRemedies(new StoreFileCorrupt('/store/000005.ldb', 'damaged'), { memberDir }, parts)
  matches(t, damaged, { message: new RegExp(`^/store/000005.ldb: damaged; the log does not reach back .*${wayOut}`) })

  mkdirSync(join(memberDir, 'store'))
  mkdirSync(join(memberDir, 'store.broken'))
  writeFileSync(join(memberDir, 'store/000007.log.broken'), '')
  const kept = `set aside as ${memberDir}/store.broken, ${memberDir}/store/000007.log.broken; .*${wayOut}`
  const lost = await withRemedies(new SnapshotLost(index(3), index(9)), { memberDir }, parts)
  matches(t, lost, { message: new RegExp(`^the store holds everything up to index 3, .*${kept}`) })

  const other = new Error('another one')
  t.equal(await withRemedies(other, { memberDir }, parts), other)
})
