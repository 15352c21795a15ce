import t from 'tap'
import { memorySource } from '../../storage/index.ts'
import { openAhead } from './open-ahead.ts'
import type { ArchiveSource } from './store.ts'

const setUp = (aheadBytesMax: number, broken = '') => {
  const state = { opened: 0, closed: 0 }
  const store: ArchiveSource = {
    location: 'test',
    logAgeMaxMs: 1,
    aheadBytesMax,
    list: async () => [],
    open: async (name) => {
      state.opened++
      if (name === broken) throw new Error(`no ${name}`)
      return { ...memorySource(name, Buffer.from(name)), close: async () => void state.closed++ }
    },
  }
  return { state, store }
}

t.test('opens files in order, as many ahead as the store allows', async (t) => {
  const files = [3, 3, 3, 20, 3, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1].map((sizeBytes, i) => ({ name: `${i}`, sizeBytes }))
  for (const [aheadBytesMax, most] of [
    [0, 1],
    [6, 6],
    [9, 9],
    [1000, 9],
  ] as const) {
    const { state, store } = setUp(aheadBytesMax)
    const names: string[] = []
    let mostOpen = 0
    for await (const { file, reader } of openAhead(store, files)) {
      names.push(file.name)
      t.equal(reader.path, file.name)
      const open = files.slice(state.closed, state.opened)
      mostOpen = Math.max(mostOpen, open.length)
      const bytes = open.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
      if (open.length > 1 && bytes > aheadBytesMax) t.fail(`${bytes} bytes ahead, not ${aheadBytesMax}`)
    }
    t.same(
      names,
      files.map(({ name }) => name),
    )
    t.equal(mostOpen, most, `${aheadBytesMax} bytes`)
    t.equal(state.closed, files.length)
  }
})

t.test('reports a failure when its turn comes, and closes all other files', async (t) => {
  const files = Array.from({ length: 10 }, (_, i) => ({ name: `${i}`, sizeBytes: 1 }))
  const { state, store } = setUp(100, '4')
  let read = 0
  await t.rejects(async () => {
    for await (const _ of openAhead(store, files)) read++
  }, /no 4/)
  t.equal(read, 4)
  await new Promise((resolve) => setImmediate(resolve))
  t.equal(state.closed, state.opened - 1)
})
