import t from 'tap'
import { formatDuration, formatMs } from './duration.ts'

t.test('prints durations like Go', async (t) => {
  const cases: [number, string][] = [
    ...([
      [0, '0s'],
      [1, '1ns'],
      [1100, '1.1µs'],
      [2.2e6, '2.2ms'],
      [3.3e9, '3.3s'],
      [245e9, '4m5s'],
      [245001e6, '4m5.001s'],
    ] as [number, string][]),
    ...([
      [18367001e6, '5h6m7.001s'],
      [-7e9, '-7s'],
      [3600e9, '1h0m0s'],
      [60e9, '1m0s'],
      [999, '999ns'],
      [100955916, '100.955916ms'],
    ] as [number, string][]),
  ]
  for (const [value, text] of cases) t.equal(formatDuration(value), text)
  t.equal(formatMs(1002.264067), '1.002264067s')
})
