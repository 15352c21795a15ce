import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import t from 'tap'
import { until } from '#support/base.ts'
import { temporaryDirectory } from '#support/host.ts'
import { lacks } from '#support/host/platform.ts'
import { makeSplitStore, SPLIT_STORE_USERS, usersOf } from '#support/storage/split-store.ts'
import { LevelBackend } from './level-backend.ts'
import { openLevelCopy } from './level-copy.ts'
import type { Table } from './manifest.ts'
import { hasSplitRow } from './split-rows.ts'

const skip = lacks.symlinks

async function splitStore(): Promise<string> {
  const path = temporaryDirectory(t)
  await makeSplitStore(path)
  return path
}

/** Opens the store, compacts it, and returns its users and the number of repairs. */
async function start(path: string): Promise<[string[], number]> {
  let repairs = 0
  const backend = await LevelBackend.open(path, { onRepair: () => void repairs++ })
  await backend.reclaim()
  return [await usersOf(backend).finally(() => backend.close()), repairs]
}

t.test('LevelDB alone brings the deleted row of a split store back, just by opening it', async (t) => {
  const level = new ClassicLevel(await splitStore())
  await level.open()
  await until(() => level.getProperty('leveldb.num-files-at-level0') === '0')
  t.same(
    (await level.keys().all()).map((key) => key[1]),
    ['a', 'b', 'k', 'z'],
  )
  await level.close()
})

t.test('a split store is copied once, and again if an earlier release splits it again', { skip }, async (t) => {
  const path = await splitStore()
  t.same(await start(path), [SPLIT_STORE_USERS, 1])
  t.same(await start(path), [SPLIT_STORE_USERS, 0])
  const level = new ClassicLevel(path)
  await level.clear()
  await level.compactRange('', '\x7f')
  await level.close()
  await makeSplitStore(path)
  t.same(await start(path), [SPLIT_STORE_USERS, 1])
})

t.test('a reader of a split store sees no deleted row, and changes no file', { skip }, async (t) => {
  const path = await splitStore()
  const files = (): unknown[] => readdirSync(path).map((name) => [name, readFileSync(join(path, name), 'latin1')])
  const before = files()
  const at = join(temporaryDirectory(t), 'reader')
  const reader = await openLevelCopy(path, { at })
  // Once the compaction has replaced the tables of level 0, it would have dropped the deletion.
  await until(() => readdirSync(at).filter((name) => name.endsWith('.ldb')).length <= 3)
  t.same(await usersOf(reader), SPLIT_STORE_USERS)
  await reader.close()
  t.same(files(), before)
})

t.test('only an older version that lies no deeper than the newer one is a split', async (t) => {
  const key = (text: string): Buffer => Buffer.from([text.charCodeAt(0), 1, Number(text[1]), 0, 0, 0, 0, 0, 0])
  const table = (level: number, smallest: string, largest: string): Table => ({
    level,
    number: 0,
    sizeBytes: 0,
    smallest: key(smallest),
    largest: key(largest),
  })
  t.ok(hasSplitRow([table(2, 'k1', 'z1'), table(2, 'a1', 'k2')]))
  t.ok(hasSplitRow([table(3, 'a1', 'k2'), table(2, 'k1', 'z1')]), 'the newer version has moved down')
  t.notOk(hasSplitRow([table(1, 'a1', 'k2'), table(2, 'k1', 'z1')]))
  t.notOk(hasSplitRow([table(2, 'a1', 'k1'), table(1, 'k2', 'z1')]))
  t.notOk(hasSplitRow([table(0, 'a1', 'k2'), table(0, 'k1', 'z1')]))
  t.notOk(hasSplitRow([table(1, 'a1', 'j2'), table(1, 'k1', 'z1')]))
  t.notOk(hasSplitRow([table(1, 'k2', 'k1')]), 'both versions in one table')
})
