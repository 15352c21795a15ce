// Runs: own process
import { getHeapStatistics } from 'node:v8'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { DeadBufferCollector } from './dead-buffers.js'
import { V8Heap } from './v8-heap.js'

const MIB = 2 ** 20

/**
 * Creates a heap that may hold `limitMib` of dead buffers. A minor collection frees the `young` ones, and a major one
 * also the `old` ones. `after` sets sizes in MiB, and returns the collections that this causes.
 */
function heapWithLimit(limitMib: number) {
  const mib = { live: 10, young: 0, old: 0, objects: 100 }
  let [nowMs, trims] = [0, 0]
  const collections: string[] = []
  const buffers = new DeadBufferCollector({
    nowMs: () => (nowMs += 10),
    residentBytes: () => 0,
    bufferBytes: () => (mib.live + mib.young + mib.old) * MIB,
    objectBytes: () => mib.objects * MIB,
    trim: () => void trims++,
    collect: (type) => {
      collections.push(type)
      Object.assign(mib, { young: 0 }, type === 'major' && { old: 0 })
    },
  })
  const after = (change: Partial<typeof mib>): string[] => {
    Object.assign(mib, change)
    buffers.bound(() => limitMib * MIB)
    return collections.splice(0)
  }
  return { after, trims: () => trims }
}

t.test('dead buffers beyond the limit get a minor collection, and a major one if that frees too little', async (t) => {
  const { after, trims } = heapWithLimit(6)
  t.same(after({}), [], 'no dead buffers')
  t.same(after({ young: 6 }), [], 'at the limit')
  t.same(after({ old: 1 }), ['minor'], 'beyond the limit, and mostly young')
  t.same(after({ old: 20 }), ['minor', 'major'], 'beyond the limit, and old')
  t.equal(trims(), 2, 'free pages go back to the system each time')
})

for (const [rule, growth, collections] of [
  ['new live buffers cause collections only once', { live: 40 }, ['minor', 'major']],
  ['a large heap gets no major collection', { old: 20, objects: 200 }, ['minor']],
] as const) {
  t.test(rule, async (t) => {
    const { after, trims } = heapWithLimit(16)
    t.same(after({}), [], 'before the growth')
    t.same(after(growth), collections, 'after the growth')
    t.same(after({}), [], 'without further growth')
    t.equal(trims(), 1)
  })
}

t.test("with a limit as high as V8's own, a minor collection runs for each 8 MiB, and no major one", async (t) => {
  const { after, trims } = heapWithLimit(64)
  t.same(after({}), [], 'no dead buffers')
  t.same(after({ old: 100 }), ['minor'], 'old buffers are left to V8')
  t.same(after({ young: 8 }), [], '8 MiB since that collection')
  t.same(after({ young: 9 }), ['minor'], 'more than 8 MiB')
  t.equal(trims(), 0, 'the pages stay for the next buffers')
})

t.test(
  'a process that grows beyond its bound returns its pages, and collects in full if that is too little',
  async (t) => {
    const mib = { live: 100, old: 0, freed: 0 }
    let nowMs = 0
    const collections: string[] = []
    const buffers = new DeadBufferCollector({
      nowMs: () => (nowMs += 10),
      residentBytes: () => (mib.live + mib.old + mib.freed) * MIB,
      bufferBytes: () => (mib.live + mib.old) * MIB,
      objectBytes: () => 0,
      trim: () => void (mib.freed = 0),
      collect: (type) => {
        collections.push(type)
        if (type === 'major') Object.assign(mib, { freed: mib.freed + mib.old, old: 0 })
      },
    })
    const after = (change: Partial<typeof mib>): string[] => {
      Object.assign(mib, change)
      buffers.bound(
        () => Infinity,
        () => 110 * MIB,
      )
      return collections.splice(0)
    }
    t.same(after({}), [], 'below the bound')
    t.same(after({ live: 104, freed: 50 }), ['minor'], 'free pages exceed the bound')
    t.equal(mib.freed, 0, 'they are returned')
    t.same(after({ live: 30, old: 95 }), ['minor', 'major'], 'old buffers exceed the bound')
    t.same(mib, { live: 30, old: 0, freed: 0 }, 'they are collected, and their pages returned')
    t.same(after({ live: 140 }), ['minor', 'major'], 'live buffers exceed the bound')
    t.same(after({ live: 148 }), [], 'a little more of them causes no further collection')
  },
)

t.test("V8's dead buffers stay within the bound", async (t) => {
  const buffers = new DeadBufferCollector(new V8Heap())
  const startBytes = getHeapStatistics().external_memory
  let peakBytes = 0
  for (let i = 0; i < 40; i++) {
    buffers.bound(() => 4 * MIB)
    Buffer.allocUnsafeSlow(MIB)
    peakBytes = Math.max(peakBytes, getHeapStatistics().external_memory - startBytes)
    await sleep(3)
  }
  t.ok(peakBytes < 8 * MIB, `${peakBytes} bytes`)
})
