import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { silentLogger } from '../../../env/index.js'
import { nodeFileSystem } from '../../../host/index.js'
import { temporaryDirectory } from '#support/host.js'
import { setOldDataAside } from './old-data.js'

const setUp = (t: Test, freeBytes: number, mounted?: 'wal') => {
  const root = temporaryDirectory(t)
  const memberDir = join(root, 'member')
  const place = (name: string): string => join(memberDir, name)
  for (const name of ['store', 'snap', 'wal']) {
    mkdirSync(place(name), { recursive: true })
    writeFileSync(join(place(name), 'file'), 'damaged')
  }
  if (mounted !== undefined) mkdirSync(join(place(mounted), 'lost+found'))
  const fs = nodeFileSystem()
  const unlessMounted =
    (change: (path: string, to: string) => Promise<void>) =>
    (path: string, to = ''): Promise<void> =>
      mounted !== undefined && path === place(mounted)
        ? Promise.reject(Object.assign(new Error('resource busy or locked'), { code: 'EBUSY' }))
        : change(path, to)
  const parts = {
    fs: { ...fs, rename: unlessMounted(fs.rename), removeTree: unlessMounted(fs.removeTree) },
    directories: { freeBytes: () => Promise.resolve(freeBytes) },
    logger: silentLogger,
  }
  const config = { memberDir, snapDir: place('snap'), walDir: place('wal') }
  return { place, names: () => readdirSync(memberDir), run: () => setOldDataAside(config, parts) }
}

t.test('keeps only the newest corrupt data beside its directory', async (t) => {
  const { place, names, run } = setUp(t, 1e9)
  await run()
  t.same(names(), ['snap.damaged', 'store.damaged', 'wal.damaged'])
  mkdirSync(place('wal'))
  writeFileSync(join(place('wal'), 'later'), '')
  await run()
  t.same(readdirSync(place('wal.damaged')), ['later'])
})

t.test('removes the data if there is no room for both', async (t) => {
  const { names, run } = setUp(t, 10)
  await run()
  t.same(names(), [])
})

for (const freeBytes of [1e9, 10]) {
  t.test(`a mounted volume is emptied and stays, with ${freeBytes} bytes free`, async (t) => {
    const { place, run } = setUp(t, freeBytes, 'wal')
    await run()
    t.same(readdirSync(place('wal')), ['lost+found'])
    t.notOk(existsSync(place('wal.damaged')))
  })
}
