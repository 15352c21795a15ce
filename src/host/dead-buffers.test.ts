import { getHeapStatistics } from 'node:v8'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { DeadBuffers } from './dead-buffers.js'
import { V8Heap } from './v8-heap.js'

const MIB = 2 ** 20

t.test("young buffers are collected first, and only they while there is memory for V8's own bound", async (t) => {
  const mib = { live: 10, young: 0, old: 0, objects: 100 }
  let [nowMs, trims] = [0, 0]
  const collections: string[] = []
  const buffers = new DeadBuffers({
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
  const after = (change: Partial<typeof mib>, limitMib = 16): string[] => {
    Object.assign(mib, change)
    buffers.bound(() => limitMib * MIB)
    return collections.splice(0)
  }
  t.same([after({}), after({ young: 16 }), after({ old: 1 })], [[], [], ['minor']])
  t.same(after({ old: 20 }), ['minor', 'major'])
  t.same([after({ live: 40 }), after({})], [['minor', 'major'], []], 'live buffers cost one collection')
  t.same([after({ old: 20, objects: 200 }), after({})], [['minor'], []], 'no full collection of a large heap')
  t.equal(trims, 4)
  t.same([after({ old: 100 }, 64), after({ young: 16 }, 64), after({ young: 17 }, 64)], [['minor'], [], ['minor']])
  t.equal(trims, 4, 'the pages stay for the next buffers')
})

t.test(
  'a process that grows beyond its bound returns its pages, and collects in full if that is too little',
  async (t) => {
    const mib = { live: 100, old: 0, freed: 0 }
    let nowMs = 0
    const collections: string[] = []
    const buffers = new DeadBuffers({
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
    t.same([after({}), after({ live: 104, freed: 50 }), mib.freed], [[], ['minor'], 0])
    t.same([after({ live: 30, old: 95 }), mib], [['minor', 'major'], { live: 30, old: 0, freed: 0 }])
    t.same([after({ live: 140 }), after({ live: 150 })], [['minor', 'major'], []], 'live buffers cost one collection')
  },
)

t.test("V8's dead buffers stay within the bound", async (t) => {
  const buffers = new DeadBuffers(new V8Heap())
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
