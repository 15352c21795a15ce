import t from 'tap'
import { HandClock } from '#support/env.ts'
import { RedialThrottle } from './redials.ts'

t.test('secure redials take a turn each, in order; a lone or a plain one does not wait', async (t) => {
  const clock = new HandClock()
  const nextTurn: (() => void)[] = []
  const redials = new RedialThrottle({
    after: (ms, run) => clock.after(ms, run),
    soon: (run) => void nextTurn.push(run),
  })
  const dialed: string[] = []
  const redial = (url: string) => redials.after(100, url, () => dialed.push(url))
  const turn = (): string[] => {
    for (const run of nextTurn.splice(0)) run()
    return dialed.splice(0)
  }
  const [early, , late] = ['https://x', 'https://a', 'https://y', 'unixs://b', 'https://c', 'http://d'].map(redial)
  early!.cancel()
  await clock.advance(100)
  late!.cancel()
  t.same([dialed.splice(0), turn(), turn(), turn()], [['https://a', 'http://d'], ['unixs://b'], ['https://c'], []])
  t.same(nextTurn, [], 'nothing runs at rest')
  redial('https://a')
  await clock.advance(100)
  t.same(dialed, ['https://a'])
})
