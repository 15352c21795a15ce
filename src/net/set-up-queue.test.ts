import { PassThrough } from 'node:stream'
import t from 'tap'
import { HandClock } from '#support/env.ts'
import { CONNECT_BUDGET_MS } from '../env/index.ts'
import { ConnectionSetupQueue } from './set-up-queue.ts'

t.test('handshakes fill their time in each turn, in order, without those whose clients have left', async (t) => {
  const clock = new HandClock({ turns: 'process' })
  const queue = new ConnectionSetupQueue(clock)
  const done: number[] = []
  const steps = Array.from({ length: 100 }, (_, i) => () => {
    done.push(i)
    process.nextTick(() => clock.skip(1))
  })
  const sockets = steps.map(() => new PassThrough())
  for (const [i, step] of steps.entries()) queue.add(sockets[i]!, step)
  sockets[0]!.destroy()
  sockets[1]!.end('hello')
  clock.skip(5000)
  let most = 0
  for (let before = 0; before < 98; before = done.length) {
    await clock.yieldTurn()
    most = Math.max(most, done.length - before)
  }
  t.same([most, done], [CONNECT_BUDGET_MS, [...steps.keys()].slice(2)])
})
