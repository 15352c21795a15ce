import t from 'tap'
import { LinkGauge } from './link-gauge.ts'

/** Plays ticks: `.` with an echo, `_` without, and `p` without, after a pause of this process. */
function gradeAfter(ticks: string): string {
  const gauge = new LinkGauge({ stall: 3, down: 10, memory: 100 }, 0)
  for (const [i, kind] of [...ticks].entries()) {
    gauge.tick(kind === 'p')
    if (kind === '.') gauge.onEcho(i + 1)
  }
  return gauge.grade
}
const good = (ticks: number): string => '.'.repeat(ticks)

for (const [ticks, grade, name] of [
  [good(10), 'unsure', 'too short a measurement'],
  [good(11), 'clean', 'steady echoes'],
  [`_____${good(11)}`, 'clean', 'a long round trip'],
  [`________${good(11)}`, 'unsure', 'a member that came back during the measurement'],
  ['._'.repeat(20), 'clean', 'jitter'],
  [`${good(20)}_pp.`, 'clean', 'an own pause'],
  [`${good(5)}________${good(5)}`, 'unsure', 'one stall'],
  [`${good(5)}____.____.`, 'lossy', 'several stalls'],
  [`${good(80)}___.___.`, 'unsure', 'rare stalls'],
  [`.____.____${good(105)}`, 'clean', 'forgotten stalls'],
  [`${good(5)}_________p`, 'down', 'silence, which a pause does not hide'],
] as const)
  t.equal(gradeAfter(ticks), grade, name)
