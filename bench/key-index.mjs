// Benchmark of the key index alone: looks up and puts scattered keys of 8 bytes, looks them up again, iterates over
// them, and puts them repeatedly, which adds revisions:
//
//   npm run bench -- key-index [--keys 3000000] [--again 2]
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { OPEN_END } from '#src/core/mvcc/index.ts'
import { KeyIndex } from '#src/core/mvcc/keys/key-index.ts'
import { sized } from './support/brief.mjs'
import { readOptions } from './support/options.mjs'
import { compare } from './support/rounds.mjs'

const options = readOptions({
  keys: sized(3000000, 10000),
  again: 2,
})
const KEYS = options.keys
const WALK_STEP = 4096
const MB = 1e6

/** A separate string, as decoded from a request. */
const keyAt = (i) =>
  Buffer.from((Math.imul(i + 1, 2654435761) >>> 0).toString(16).padStart(8, '0'), 'latin1').latin1Slice()

/** Returns the time and the CPU time of all threads, for each key. */
function microsecondsEach(work, calls = KEYS) {
  const [startedMs, before] = [performance.now(), process.cpuUsage()]
  for (let i = 0; i < calls; i++) work(i)
  const { user, system } = process.cpuUsage(before)
  return [((performance.now() - startedMs) / KEYS) * 1000, (user + system) / KEYS]
}

function memory() {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc')
  collect()
  const startedMs = performance.now()
  collect()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return [performance.now() - startedMs, heapUsed / MB, arrayBuffers / MB]
}

const index = new KeyIndex()
function measure() {
  const figures = { 'making a key': microsecondsEach(keyAt) }
  figures['look up and put'] = microsecondsEach((i) => {
    const key = keyAt(i)
    index.get(key)
    index.put(key, i + 1, 0)
  })
  figures['look up'] = microsecondsEach((i) => {
    if (index.get(keyAt((i * 7919) % KEYS)) === undefined) throw new Error('a key is missing')
  })
  figures.walk = microsecondsEach(() => {
    let [from, visited] = ['', 0]
    while (from !== undefined) from = index.walk(from, OPEN_END, WALK_STEP, () => visited++)
    if (visited !== KEYS) throw new Error(`walked over ${visited} of ${KEYS} keys`)
  }, 1)
  figures['full collection, ms / heap, MB / pages, MB'] = memory()
  for (let n = 1; n <= options.again; n++) {
    figures[`put again, ${n}`] = microsecondsEach((i) => index.put(keyAt((i * 7919) % KEYS), KEYS * n + i + 1, 0))
    figures[`full collection after put ${n}`] = memory()
  }
  return figures
}

await compare({ ...options, contenders: ['quorate'], setups: [{ title: 'For each key, µs / CPU µs' }], measure })
