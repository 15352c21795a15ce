import { execFileSync } from 'node:child_process'
import t from 'tap'
import { matches } from '#support/match.ts'
import { GarbageBound } from './garbage.ts'

const MIB = 2 ** 20

/**
 * Models a process by its sizes in MiB. A minor collection frees the `young` buffers, and a major one also the `old`
 * ones. Their pages stay `freed` until a trim.
 */
function processWith(limits: { garbageMib?: number; ownMib?: number } = {}) {
  const mib = { live: 10, young: 0, old: 0, freed: 0, objects: 40 }
  const steps: string[] = []
  let [nowMs, sizes] = [0, { youngMib: 0, oldPercent: 0 }]
  const bufferBytes = () => (mib.live + mib.young + mib.old) * MIB
  const garbage = new GarbageBound(
    {
      nowMs: () => nowMs,
      ownBytes: () => bufferBytes() + (mib.freed + mib.objects) * MIB,
      bufferBytes,
      objectBytes: () => mib.objects * MIB,
      pageBytes: () => mib.objects * MIB,
      resize: (youngBytes, oldPercent) => void (sizes = { youngMib: youngBytes / MIB, oldPercent }),
      startCollection: () => void steps.push('start'),
      trim() {
        steps.push('trim')
        mib.freed = 0
      },
      collect(type) {
        steps.push(type)
        mib.young = 0
        if (type === 'major') Object.assign(mib, { freed: mib.freed + mib.old, old: 0 })
      },
    },
    () => ({ garbageBytes: (limits.garbageMib ?? Infinity) * MIB, ownBytesMax: (limits.ownMib ?? Infinity) * MIB }),
  )
  garbage.onCollections([], false)
  return {
    mib,
    mark: () => garbage.onCollections([], true),
    /** Changes the sizes, lets time pass, and returns what was done. */
    after(change: Partial<typeof mib>, passedMs = 1000): string {
      Object.assign(mib, change)
      nowMs += passedMs
      garbage.bound()
      return steps.splice(0).join()
    },
    /** Lets the old generation grow at this rate for `count` full collections. Returns the allowance after the last. */
    settle(mibPerSecond: number, count = 40) {
      const allowedMib = () => (sizes.oldPercent * mib.objects) / 100
      for (let i = 0; i < count; i++) garbage.onCollections([(nowMs += (1000 * allowedMib()) / mibPerSecond)], false)
      return { ...sizes, allowedMib: Math.round(allowedMib()) }
    },
  }
}

t.test('the allowance follows the rate of garbage, so that full collections keep their distance', async (t) => {
  const { settle } = processWith()
  matches(t, settle(1), { allowedMib: 8, youngMib: 4, oldPercent: 20 }, 'a light load gets the least')
  matches(t, settle(10_000, 1), { allowedMib: 12 }, 'one close pair changes little')
  matches(t, settle(30), { allowedMib: 30 }, 'a heap of 40 MiB is collected once a second')
  matches(t, settle(10_000), { allowedMib: 128, youngMib: 64 }, 'a flood gets the most')
  matches(t, settle(0.1, 1), { allowedMib: 8 }, 'one collection after a rest takes it back')
})

t.test('a limit caps the allowance, and a large heap gets a part of its size', async (t) => {
  matches(t, processWith({ garbageMib: 12 }).settle(10_000), { allowedMib: 12 })
  for (const [garbageMib, mibPerSecond, oldPercent] of [
    [Infinity, 10_000, 50],
    [Infinity, 0.1, 10],
    [12, 10_000, 10],
  ] as const) {
    const { mib, settle } = processWith({ garbageMib })
    mib.objects = 1000
    t.equal(settle(mibPerSecond).oldPercent, oldPercent, `${mibPerSecond} MiB/s within ${garbageMib} MiB`)
  }
})

t.test('new buffers get a minor collection at their part of the allowance', async (t) => {
  const { after, settle } = processWith()
  t.same(
    [after({ young: 3 }), after({ young: 4 }, 1), after({}, 1)],
    ['', '', 'minor'],
    'with at most one look in 2 ms',
  )
  t.same([after({ live: 15 }), after({})], ['minor', ''], 'live ones cost only one')
  t.same([after({ live: 10 }), after({ young: 4 })], ['', 'minor'], 'and hide nothing once they are gone')
  settle(10_000)
  t.same([after({ young: 48 }), after({ young: 49 })], ['', 'minor'], 'later in a flood')
})

t.test('new buffers interrupt the marking of a full collection only at a larger size', async (t) => {
  const { after, mark, settle } = processWith()
  mark()
  t.same([after({ young: 12 }), after({ young: 13 })], ['', 'minor'])
  settle(1, 1)
  t.equal(after({ young: 4 }), 'minor', 'until that collection has ended')
})

t.test('buffers that survive start a full collection at the allowance, once', async (t) => {
  const { after, settle } = processWith()
  t.same([after({ old: 4 }), after({ old: 8 }), after({ old: 12 })], ['minor', 'minor', 'minor,start'])
  t.same([after({}), after({ old: 16 }), after({ old: 20 })], ['', 'minor', 'minor'], 'while it runs')
  settle(1, 1)
  t.same([after({ old: 24 }), after({ old: 29 })], ['minor', 'minor,start'], 'what it has left counts as live')
})

t.test('free pages go back to the system at their part of the allowance, but not at once again', async (t) => {
  const { after } = processWith()
  const busy = (freed: number, passedMs?: number) => after({ young: 4, freed }, passedMs)
  t.same([busy(0), busy(5), busy(6)], ['minor', 'minor', 'minor,trim'])
  t.same([busy(20, 498), busy(20, 2)], ['minor', 'minor,trim'])
  t.equal(after({ freed: 20 }), '', 'a process without new buffers is not measured')
})

t.test('a process beyond its limit returns its pages, and collects in full if that is too little', async (t) => {
  const { mib, after } = processWith({ ownMib: 150 })
  t.equal(after({ old: 100 }), 'minor,start', 'at the limit')
  t.equal(after({ old: 0 }), '')
  t.equal(after({ live: 13, freed: 100 }), 'minor,trim', 'free pages exceed it')
  t.equal(after({ old: 100 }), 'minor,start,minor,trim,major,trim', 'old buffers exceed it')
  matches(t, mib, { old: 0, freed: 0 })
  t.equal(after({ live: 140 }), 'minor,start,minor,trim,major,trim', 'live buffers exceed it')
  t.equal(after({ live: 156 }), 'minor,start', 'a little more of them forces nothing')
  t.equal(after({ live: 160, objects: 200 }), 'minor,minor,trim', 'a large heap is left to V8')
})

/**
 * Runs `turn` often enough for 96 MiB of buffers, in a process with little memory whose first collections ask for the
 * greatest allowance. Returns the most MiB that it had at once, beyond those of its start.
 */
function peakMibOf(turn: string): number {
  const script = `
    import { syncBuiltinESMExports } from 'node:module'
    import os from 'node:os'
    import { getHeapStatistics } from 'node:v8'
    import { setTimeout as sleep } from 'node:timers/promises'
    import { steerCollector } from ${JSON.stringify(new URL('./memory.ts', import.meta.url).href)}
    os.totalmem = () => ${128 * MIB}
    syncBuiltinESMExports()
    const { boundGarbage } = steerCollector()
    for (let i = 0; i < 10; i++) await sleep(3, gc())
    const kept = []
    // The memory of the program that strips types counts too, unless the compile cache has made it needless.
    const beforeBytes = getHeapStatistics().external_memory
    let peakBytes = 0
    for (let i = 0; i < 384; i++) {
      ${turn}
      await sleep(3)
      boundGarbage()
      peakBytes = Math.max(peakBytes, getHeapStatistics().external_memory)
    }
    console.log((peakBytes - beforeBytes) / ${MIB})`
  // Without threads that mark and sweep, the peak does not depend on what else the machine does.
  const args = ['--single-threaded-gc', '--expose-gc', '--input-type=module', '-e', script]
  return Number(execFileSync(process.execPath, args, { encoding: 'utf8' }))
}

t.test(
  "V8's dead buffers stay near the allowance, where by itself it keeps 32 MiB of young and 64 of old",
  async (t) => {
    const young = peakMibOf('Buffer.allocUnsafeSlow(2 ** 18)')
    t.ok(young < 5, `${young} MiB of young ones`)
    const old = peakMibOf('kept[i % 40] = Buffer.allocUnsafeSlow(2 ** 18)')
    t.ok(old < 42, `${old} MiB of old ones, of which 10 are live`)
  },
)
