import { execFileSync, spawnSync } from 'node:child_process'
import t from 'tap'
import { growthFactor, growthPercent } from './v8-settings.js'

const MIB = 1024 * 1024

/**
 * Returns the largest size in MiB of the young generation, in a process where a few megabytes of objects always wait
 * for something.
 */
function largestYoungGeneration(isBounded: boolean, nodeOptions = ''): number {
  const url = new URL('./v8-settings.js', import.meta.url).href
  const script = `
    import { getHeapSpaceStatistics } from 'node:v8'
    import { boundYoungGeneration } from ${JSON.stringify(url)}
    if (${isBounded}) boundYoungGeneration()
    const waiting = []
    let made = 0
    let largest = 0
    const turn = () => {
      for (let i = 0; i < 2000; i++, made++) waiting[made % 20000] = { made, request: [made], text: 'x' + made }
      largest = Math.max(largest, getHeapSpaceStatistics().find((space) => space.space_name === 'new_space').space_size)
      if (made < 1e6) setImmediate(turn)
      else process.stdout.write(String(largest / ${MIB}))
    }
    turn()`
  const env = { ...process.env, NODE_OPTIONS: nodeOptions }
  // V8 derives the limits of both generations from this size; by default, from the memory of the machine.
  const args = ['--max-heap-size=4096', '--input-type=module', '-e', script]
  return Number(execFileSync(process.execPath, args, { env, encoding: 'utf8' }))
}

t.test('growth stops at the limit', async (t) => {
  t.equal(growthFactor(1 * MIB), 2)
  t.equal(growthFactor(8 * MIB), 2)
  t.equal(growthFactor(16 * MIB), 1)
  t.equal(growthFactor(32 * MIB), 1)
  t.same([growthFactor(4 * MIB, 12 * MIB), growthFactor(8 * MIB, 12 * MIB)], [2, 1], 'earlier with little memory')
})

t.test('the young generation stops growing at the limit, unless a flag sets its size', async (t) => {
  t.ok(largestYoungGeneration(false) > 16, 'which it does by itself')
  // Node.js 26 reports only the pages in use.
  const bounded = largestYoungGeneration(true)
  t.ok(bounded > 8 && bounded <= 16, `${bounded} MiB`)
  t.ok(largestYoungGeneration(true, '--max-semi-space-size=16') > 16)
  t.ok(largestYoungGeneration(true, '--max_semi_space_size=16') > 16, 'in the other spelling')
})

/** Returns the flags that V8 is given while the heap has each of these sizes in turn, and what V8 prints about them. */
function growthFlags(
  heapMibs: readonly number[],
  nodeFlags: readonly string[] = [],
  gapMs = 100,
  kind = 'MAJOR',
): [flags: string, stderr: string] {
  const url = new URL('./v8-settings.js', import.meta.url).href
  const script = `
    import { syncBuiltinESMExports } from 'node:module'
    import hooks from 'node:perf_hooks'
    import v8 from 'node:v8'
    import { boundFullCollections } from ${JSON.stringify(url)}
    const sizes = ${JSON.stringify(heapMibs)}
    const { setFlagsFromString } = v8
    v8.setFlagsFromString = (flag) => (console.log(flag), setFlagsFromString(flag))
    v8.getHeapStatistics = () => ({ used_heap_size: sizes.shift() * ${MIB} })
    let look
    hooks.PerformanceObserver = function (callback) { return (look = callback), { observe() {} } }
    syncBuiltinESMExports()
    boundFullCollections()
    const detail = { kind: hooks.constants.NODE_PERFORMANCE_GC_${kind} }
    for (let startTime = 0; look !== undefined && sizes.length > 0; startTime += ${gapMs})
      look({ getEntries: () => [{ startTime, detail }] })`
  const args = [...nodeFlags, '--input-type=module', '-e', script]
  const { stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
  return [stdout, stderr]
}

t.test('the growth between full collections follows the size of the heap, unless a flag sets it', async (t) => {
  t.equal(growthPercent(0), 300)
  t.equal(growthPercent(64 * MIB), 200)
  t.equal(growthPercent(1024 * MIB), 50)
  t.same([growthPercent(128 * MIB, 32 * MIB), growthPercent(1024 * MIB, 32 * MIB)], [25, 10], 'with little memory')
  const flags = (...percents: number[]) => [
    percents.map((percent) => `--heap-growing-percent=${percent}\n`).join(''),
    '',
  ]
  const sizes = [8, 8, 8, 64, 66, 1024]
  t.same(growthFlags(sizes), flags(100, 300, 200, 50), 'V8 accepts them; a small change sets none')
  t.same(growthFlags(sizes, [], 2000), flags(100, 50), 'a heap with rare full collections only doubles')
  t.same(growthFlags(sizes, [], 100, 'MINOR'), flags(100, 50), 'minor ones do not count')
  t.same(growthFlags([8, 64], ['--heap-growing-percent=10']), ['', ''])
})

t.test('V8 accepts the fixed flags', async (t) => {
  const door = new URL('index.js', import.meta.url).href
  const script = `import * as host from ${JSON.stringify(door)}; host.disablePretenuring(); host.delayTurboFan(0.25)`
  const { status, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' })
  t.equal(status, 0)
  t.equal(stderr, '')
})
