// A replaced member sets its old data aside, in each layout, with a crash at each step.
//
// Runs: computing
import { dirname } from 'node:path/posix'
import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { directoriesIn } from '#support/server/import.ts'
import { foreignInMember, plant } from '#support/storage/foreign-files.ts'
import { silentLogger } from '#src/env/index.ts'
import { setOldDataAside } from '#src/server/bootstrap/replace/old-data.ts'
import { segmentName } from '#src/storage/format/segment-name.ts'
import { snapFileName } from '#src/storage/snap/snap-directory.ts'
import { SimFileSystem, untilCrash } from '../support/sim-file-system.ts'

const MEMBER = '/data/member'
const [STORE, SNAP, WAL] = [`${MEMBER}/store`, `${MEMBER}/snap`, `${MEMBER}/wal`]
const SEGMENTS = [1, 2, 3].map((i) => segmentName(i, 10 * i))

interface Layout {
  readonly walDir: string
  readonly mounts: readonly string[]
  /** Where store, snapshots and log are kept. */
  readonly kept: readonly [string | undefined, string, string]
}

const BESIDE = [`${STORE}.damaged`, `${SNAP}.damaged`] as const
const LAYOUTS: Record<string, Layout> = {
  'one disk': { walDir: WAL, mounts: [], kept: [...BESIDE, `${WAL}.damaged`] },
  '--wal-dir on a mount point': { walDir: '/log', mounts: ['/log'], kept: [...BESIDE, '/log/wal.damaged'] },
  '--wal-dir with a slash': { walDir: '/log/', mounts: [], kept: [...BESIDE, '/log/wal.damaged'] },
  'mount points in member': {
    walDir: WAL,
    mounts: [STORE, SNAP, WAL],
    kept: [undefined, `${SNAP}/snap.damaged`, `${WAL}/wal.damaged`],
  },
}

function diskWith(mounts: readonly string[]): SimFileSystem {
  const fs = new SimFileSystem({ random: seededRandom(1) })
  const [rename, removeTree] = [fs.rename.bind(fs), fs.removeTree.bind(fs)]
  const fail = (code: string): Promise<never> => Promise.reject(Object.assign(new Error(code), { code }))
  const mountOf = (path: string): unknown => mounts.find((mount) => `${dirname(path)}/`.startsWith(`${mount}/`))
  fs.removeTree = (path) => (mounts.includes(path) ? fail('EBUSY') : removeTree(path))
  fs.rename = (from, to) =>
    mounts.includes(from) ? fail('EBUSY') : mountOf(from) === mountOf(to) ? rename(from, to) : fail('EXDEV')
  return fs
}

const dataIn = ([store, snap, wal]: Layout['kept'], number: number, segments: readonly string[]): string[] => [
  ...(store === undefined ? [] : [`${store}/0000000${number}.val`]),
  `${snap}/${snapFileName(1, number)}`,
  ...segments.map((name) => `${wal}/${name}`),
]

for (const [name, { walDir, mounts, kept }] of Object.entries(LAYOUTS)) {
  for (const hasRoom of [true, false]) {
    t.test(`${name}, ${hasRoom ? 'with' : 'without'} room: only the member's files move or go`, async (t) => {
      const config = { ...directoriesIn(MEMBER), walDir }
      const staying = [...foreignInMember(config), `${walDir}/reserve.tmp`, `${kept[2]}/notes`]
      const expected = [...staying, ...(hasRoom ? dataIn(kept, 2, SEGMENTS) : [])].map((path) =>
        path.replace('//', '/'),
      )
      const problems: string[] = []
      for (const seed of seedsToRun(1)) {
        for (let crashAt = 1, isOver = false; !isOver; crashAt++) {
          const [fs, random] = [diskWith(mounts), seededRandom(seed * 1000 + crashAt)]
          const note = (problem: string): unknown => problems.push(`seed ${seed}, crash at ${crashAt}: ${problem}`)
          const parts = { fs, directories: { freeBytes: async () => (hasRoom ? 1e9 : 0) }, logger: silentLogger }
          const olderCopy = dataIn(kept, 1, [segmentName(0, 0)])
          await plant(fs, [...staying, ...olderCopy, ...dataIn([STORE, SNAP, walDir], 2, SEGMENTS)])
          fs.crash({ random, crashAt })
          isOver = await untilCrash(setOldDataAside(config, parts))
          fs.crash({ random })
          const left = (await fs.list(walDir)).filter((name) => SEGMENTS.includes(name))
          if (!SEGMENTS.join().endsWith(left.join())) note('the log has lost its end first')
          await setOldDataAside(config, parts)
          fs.crash({ random })
          const found = new Set<string>()
          for await (const { path } of fs.directories.files('/')) found.add(`/${path}`)
          for (const path of expected) if (!found.delete(path)) note(`${path} is missing`)
          for (const path of found) note(`${path} is left`)
        }
      }
      t.same(problems.slice(0, 5), [])
    })
  }
}
