import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import t from 'tap'
import { forSeeds, seedsToRun } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { type Origin, clusterId, memberId } from '../base/index.ts'
import { nodeFileSystem } from '../host/index.ts'
import { parseMark, readMarks, storeMismatch, writeMark } from './store-mark.ts'

const ORIGINS: readonly Origin[] = ['unknown', 'empty', 'revision-7-0123456789abcdef']
const LOG = { clusterId: clusterId(1n), memberId: memberId(2n), origin: 'empty' } as const
const fs = nodeFileSystem()

t.test('a marked store matches only the log with its IDs and origin', async (t) => {
  const directory = t.testdir()
  t.equal(await storeMismatch(fs, directory, '/wal', LOG), undefined, 'the store of an earlier release')
  await writeMark(fs, directory, { log: LOG, origin: 'empty' })
  t.equal(await storeMismatch(fs, directory, '/wal', LOG), undefined)
  for (const other of [{ clusterId: clusterId(3n) }, { memberId: memberId(3n) }, { origin: ORIGINS[2]! }]) {
    const message = /\(member 2 of cluster 1\) began empty, but \/wal /
    matches(t, await storeMismatch(fs, directory, '/wal', { ...LOG, ...other }), { message })
  }
})

t.test('a mark reads back and replaces the one before it, and a near miss is none', async (t) => {
  const directory = t.testdir({ 'origin.1.2.empty.notes': '' })
  await forSeeds(seedsToRun(30), async (random) => {
    const ids = { clusterId: clusterId(random.uint64()), memberId: memberId(random.uint64()) }
    const mark = { log: { ...ids, origin: random.pick(ORIGINS) }, origin: random.pick(ORIGINS) }
    await writeMark(fs, directory, mark)
    assert.deepEqual(await readMarks(fs, directory), [mark])
    const name = readdirSync(directory).find(parseMark)!
    const at = random.below(name.length + 1)
    assert.equal(parseMark(name.slice(0, at) + random.pick([...'.-x \n~']) + name.slice(at)), undefined)
  })
  t.equal(readdirSync(directory).length, 2)
})
