import t from 'tap'
import { temporaryDirectory } from '#support/host.ts'
import { matches } from '#support/match.ts'
import { silentLogger } from '../../env/index.ts'
import { nodeFileSystem } from '../../host/index.ts'
import { DiskSpace } from './disk-space.ts'
import { lowDiskProblems } from './low-disks.ts'

t.test('names a disk that fills while it still takes data, until it has space again', async (t) => {
  const memberDir = temporaryDirectory(t)
  const walDir = `${memberDir}/wal`
  let freeMib = [1000, 1000]
  const disk = async (path: string) => {
    const device = Number(path.startsWith(walDir))
    return { totalBytes: 2 ** 33, freeBytes: freeMib[device]! * 2 ** 20, device, fileBytes: 0 }
  }
  const parts = { fs: nodeFileSystem(), directories: { disk, hold: async () => undefined }, logger: silentLogger }
  const space = new DiskSpace({ memberDir, walDir, encryptionKeys: '' }, parts)
  await space.open()
  const problemsAt = async (...mib: number[]) => {
    freeMib = mib
    await space.measure()
    return lowDiskProblems(space)
  }
  matches(t, await problemsAt(200, 1000), [{ name: 'disk-low', text: /--data-dir has 167 MiB left/ }])
  matches(t, await problemsAt(1000, 10), [{ name: 'disk-low', text: /--wal-dir has 0 bytes left/ }])
  t.same(await problemsAt(1000, 1000), [])
})
