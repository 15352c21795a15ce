import { url } from 'node:inspector'
import { gunzipSync } from 'node:zlib'
import { Profile } from 'pprof-format'
import t from 'tap'
import { HandClock } from '#support/env.ts'
import type { ProfileKind } from '../env/index.ts'
import { V8Heap } from './v8-heap.ts'
import { loadProfiler, profilePauseMs } from './v8-profiler.ts'

const MIB = 2 ** 20
const clock = new HandClock({ turns: 'process' })
const profiler = await loadProfiler(clock, (file) => (file === import.meta.url ? 'src/a/b.ts:7' : undefined))

/** `sum` adds up the samples whose stack matches; a stack is its names with spaces between, the innermost first. */
async function record(kind: ProfileKind, work: () => unknown) {
  const recording = profiler.start(kind)
  work()
  const bytes = gunzipSync(await recording.stop().finally(recording.close))
  const { sample, function: functions, stringTable } = Profile.decode(bytes)
  const nameOf = (id: number | bigint) => stringTable.strings[Number(functions[Number(id) - 1]!.name)]
  const sum = (stack: RegExp): number =>
    sample
      .filter(({ locationId }) => stack.test(locationId.map(nameOf).join(' ')))
      .reduce((total, { value }) => total + Number(value[0]), 0)
  return { text: bytes.toString(), sum }
}

t.test('a heap profile has what was allocated meanwhile and still lives', async (t) => {
  const allocate = () => Array.from({ length: 2048 }, () => new Array<number>(1024).fill(1))
  const kept = [allocate()]
  const keep = () => kept.push(allocate())
  const dropped: unknown[] = []
  const drop = () => dropped.push(allocate())
  const { sum } = await record('heap', () => {
    drop()
    keep()
    // End any collection that V8 has begun, since what is allocated during one survives it.
    new V8Heap().collect('major')
    dropped.length = 0
  })
  // 128 samples are expected, give or take 11.
  const keptMiB = sum(/a\/b\.allocate a\/b\.keep /) / MIB
  t.ok(keptMiB > 6 && keptMiB < 28, `${keptMiB} of ${16 * (kept.length - 1)} MiB`)
  t.ok(sum(/a\/b\.drop /) < MIB)
})

t.test('a CPU profile hides the text of regular expressions, and opens no port', async (t) => {
  const search = (): void => {
    t.equal(url(), undefined)
    const before = process.cpuUsage()
    while (process.cpuUsage(before).user < 500_000) /(a+)+hidden/.test('a'.repeat(20))
  }
  const { sum, text } = await record('cpu', search)
  t.ok(sum(/^\(regular expression\)/) > 0)
  t.notMatch(text, /hidden/)
})

t.test('the estimate covers measured pauses, and grows for a thread with less CPU time', async (t) => {
  t.ok(profilePauseMs('cpu', 38 * MIB, 1, Infinity) >= 200)
  t.ok(profilePauseMs('cpu', 736 * MIB, 4, 8) >= 1700)
  t.ok(profilePauseMs('heap', 736 * MIB, 1, Infinity) >= 500)
  t.equal(profilePauseMs('cpu', MIB, 1, 0.25), 4 * profilePauseMs('cpu', MIB, 1, 1))
  const [fast, slow] = [0.3, 3].map((sortMs) => {
    clock.lookMs = sortMs
    return profiler.estimatePauseMs('cpu')
  })
  t.equal(Math.round(slow! / fast! / 2), 5)
})
