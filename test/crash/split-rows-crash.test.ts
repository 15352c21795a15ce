// Interrupts the copy of a split store (src/storage/leveldb/split-rows.ts) at each of its calls of the file system.
import { cpSync, existsSync, mkdirSync, promises, readdirSync, readFileSync, symlinkSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { basename, dirname, join } from 'node:path'
import t from 'tap'
import { temporaryDirectory } from '#support/host.ts'
import { lacks } from '#support/host/platform.ts'
import { rejects } from '#support/match.ts'
import { makeSplitStore, SPLIT_STORE_USERS, usersOf } from '#support/storage/split-store.ts'
import { LevelBackend } from '#src/storage/leveldb/index.ts'

const CHANGES = ['mkdir', 'symlink', 'writeFile', 'rename', 'rm', 'open'] as const

/** Opens and closes a store, and calls `before` ahead of each change of a file and each sync of a directory. */
async function openWatched(path: string, before: (call: string, path: string) => void): Promise<void> {
  const originals = { ...promises }
  for (const call of CHANGES) {
    const watched = async (...args: unknown[]): Promise<unknown> => {
      const target = String(args[call === 'rename' || call === 'symlink' ? 1 : 0])
      if (call !== 'open' || !target.endsWith('.ldb')) before(call === 'open' ? 'sync' : call, target)
      return Reflect.apply(originals[call], promises, args)
    }
    Object.assign(promises, { [call]: watched })
  }
  syncBuiltinESMExports()
  try {
    await (await LevelBackend.open(path)).close()
  } finally {
    for (const call of CHANGES) Object.assign(promises, { [call]: originals[call] })
    syncBuiltinESMExports()
  }
}

async function usersAfterStart(path: string): Promise<string[]> {
  const backend = await LevelBackend.open(path)
  await backend.reclaim()
  return usersOf(backend).finally(() => backend.close())
}

const split = temporaryDirectory(t)
await makeSplitStore(split)

function copyOf(path: string): string {
  const copy = temporaryDirectory(t)
  cpSync(path, copy, { recursive: true, verbatimSymlinks: true })
  return copy
}

t.test('a crash at any step of the copy loses no row, and brings none back', async (t) => {
  const images = new Map<string, string>()
  const path = copyOf(split)
  await openWatched(path, (call, file) => images.set(`${images.size}: ${call} ${basename(file)}`, copyOf(path)))
  t.ok(images.size > 15, `${images.size} steps`)
  for (const [step, image] of images) {
    t.same(await usersAfterStart(image), SPLIT_STORE_USERS, step)
    t.notOk(existsSync(join(image, 'rejoined-rows.tmp')))
  }
})

t.test('CURRENT changes after the new names are durable, and is durable before the old files go', async (t) => {
  const calls: string[] = []
  await openWatched(copyOf(split), (call, file) => {
    if (call === 'sync') calls.push(call)
    if (call === 'rename' && basename(file) !== 'LOG') calls.push(basename(file) === 'CURRENT' ? 'switch' : 'move')
  })
  t.match(calls.join(' '), /^(move )+sync switch sync$/)
})

const noFullDevice = !existsSync('/dev/full') && 'needs /dev/full'
const NO_ROOM = { name: 'NoRoomForCopy', message: /free \d+ bytes for the copy: .*(ENOSPC|No space left)/ }

/** Puts something in the place of the tables that LevelDB creates in `copy`, but for the first `spared` numbers. */
function blockTables(copy: string, spared: number, make: (path: string) => void): void {
  const first = Math.max(...readdirSync(copy).map((name) => Number(/\d+/.exec(name)?.[0] ?? 0))) + 1 + spared
  for (let number = first; number < first + 20; number++) make(join(copy, `${String(number).padStart(6, '0')}.ldb`))
}

const FAILURES: [string, string | false, (copy: string) => void, Parameters<typeof rejects>[2]][] = [
  [
    'the disk is full',
    false,
    () => {
      throw new Error('ENOSPC: no space left on device')
    },
    NO_ROOM,
  ],
  [
    'LevelDB fills the disk',
    noFullDevice,
    (copy) => blockTables(copy, 0, (at) => symlinkSync('/dev/full', at)),
    NO_ROOM,
  ],
  ['the compaction fails', lacks.posixErrors, (copy) => blockTables(copy, 3, mkdirSync), { code: 'LEVEL_IO_ERROR' }],
]

for (const [what, skip, fail, error] of FAILURES) {
  t.test(`if ${what}, the store stays closed and unchanged, and a later start copies it`, { skip }, async (t) => {
    const path = copyOf(split)
    const files = (): string[][] =>
      readdirSync(path)
        .filter((name) => !name.startsWith('LO'))
        .map((name) => [name, readFileSync(join(path, name), 'latin1')])
    const before = files()
    const opening = openWatched(path, (call, file) => {
      if (call === 'writeFile' && basename(file) === 'CURRENT') fail(dirname(file))
    })
    await rejects(t, opening, error)
    t.same(files(), before)
    t.same(await usersAfterStart(path), SPLIT_STORE_USERS)
  })
}
