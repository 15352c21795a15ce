import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { temporaryDirectory } from '#support/host.js'
import { lacks } from '#support/host/platform.js'
import { EMPTY_BYTES } from '../../base/index.js'
import type { BackendSlice } from '../../env/index.js'
import { LevelBackend } from './level-backend.js'
import { ReopeningBackend } from './reopening-backend.js'

const KEY = Buffer.from('k')
const row = (value: number) => [{ bucket: 'meta' as const, key: KEY, value: Uint8Array.of(value) }]
const ALL = ['meta', EMPTY_BYTES, undefined] as const

async function valuesOf(slices: AsyncIterable<BackendSlice>): Promise<number[]> {
  const values: number[] = []
  for await (const slice of slices) values.push(...slice.map(({ value }) => value[0]!))
  return values
}

async function open(syncsMax: number) {
  const path = temporaryDirectory(t)
  const backend = await ReopeningBackend.open(path, {}, syncsMax)
  await backend.write(row(1))
  const named = (pattern: RegExp): string => readdirSync(path).find((name) => pattern.test(name))!
  /** Syncs, and tells whether a new MANIFEST has begun. LevelDB compacts only after more tables than a test makes. */
  const reopens = async (): Promise<boolean> => {
    const before = named(/^MANIFEST/)
    await backend.sync()
    return named(/^MANIFEST/) !== before
  }
  return { path, backend, reopens, remove: (pattern: RegExp) => rmSync(join(path, named(pattern))) }
}

/** Calls `action` once, while LevelDB is closed. */
function whileClosed(action: () => void): void {
  const original = LevelBackend.open.bind(LevelBackend)
  LevelBackend.open = (...args) => {
    LevelBackend.open = original
    action()
    return original(...args)
  }
}

t.test('begins a new MANIFEST after so many syncs, but not under a view or a scan', async (t) => {
  const { backend, reopens } = await open(2)
  t.same([await reopens(), await reopens(), await reopens()], [false, true, false])
  const view = backend.view()
  t.notOk(await reopens())
  await Promise.all([view.close(), view.close()])
  const scan = backend.scan(...ALL)
  t.notOk(await reopens())
  t.same(await valuesOf(scan), [1])
  t.ok(await reopens())
  await backend.close()
})

t.test('calls during a reopening keep their order, and a deleted journal loses nothing', async (t) => {
  const { backend, remove } = await open(1)
  let seen: unknown[] = []
  whileClosed(() => {
    remove(/\.log$/)
    const view = backend.view()
    const written = Promise.all([backend.write(row(3)), backend.write(row(4))])
    seen = [backend.get('meta', KEY)?.[0], written.then(() => valuesOf(view.scan(...ALL)))]
  })
  await backend.write(row(2))
  await backend.sync()
  t.same(await Promise.all(seen), [2, [2]])
  t.equal(backend.get('meta', KEY)?.[0], 4)
  await backend.close()
})

t.test('a close during a reopening leaves the store closed and whole', async (t) => {
  const { path, backend } = await open(1)
  const closed = new Promise((resolve) => whileClosed(() => resolve(backend.close())))
  await Promise.all([backend.sync(), closed])
  const next = await LevelBackend.open(path)
  t.equal(next.get('meta', KEY)?.[0], 1)
  await next.close()
})

t.test('a store that has lost a file stays open', { skip: lacks.unlink }, async (t) => {
  for (const lost of [/^MANIFEST/, /\.ldb$/, /^CURRENT/]) {
    const { backend, reopens, remove } = await open(2)
    await backend.sync()
    remove(lost)
    t.notOk(await reopens())
    t.equal(backend.get('meta', KEY)?.[0], 1)
    await backend.close()
  }
})

t.test('one meter follows all openings', async (t) => {
  const meters: (() => number)[] = []
  const backend = await ReopeningBackend.open(temporaryDirectory(t), { meter: (meter) => meters.push(meter) }, 1)
  await backend.sync()
  t.same(
    meters.map((meter) => meter() > 0),
    [true],
  )
  await backend.close()
})
