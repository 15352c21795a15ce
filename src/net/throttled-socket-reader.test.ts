import { PassThrough } from 'node:stream'
import t from 'tap'
import { until } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { TURN_MS } from '../env/index.ts'
import { ThrottledSocketReader } from './throttled-socket-reader.ts'

t.test('sockets share the time of a turn, and lose neither order nor bytes before their end', async (t) => {
  const clock = new HandClock({ turns: 'process' })
  const reader = new ThrottledSocketReader(clock)
  const ended: string[] = []
  for (let i = 0; i < 200; i++) {
    const socket = new PassThrough()
    let text = ''
    const take = reader.listener(socket, (chunk) => {
      clock.skip(1)
      text += chunk.toString()
    })
    socket.on('data', take).on('end', () => ended.push(text))
    socket.write('a')
    socket.end('b')
  }
  const startMs = clock.monotonicMs()
  await clock.yieldTurn()
  t.ok(clock.monotonicMs() - startMs <= TURN_MS)
  await until(() => ended.length === 200)
  t.same(new Set(ended), new Set(['ab']))
})
