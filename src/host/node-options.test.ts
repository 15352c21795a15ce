import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { usableOptions } from './node-options.ts'

t.test('options that load code are dropped with their values, however they are written', async (t) => {
  const text = '-r "a b" --title x "--re\\quire" c --experimental_loader=d --inspect --inspect-port=1 --permission'
  t.strictSame(
    usableOptions(text, () => true),
    ['--title x', '--inspect-port=1'],
  )
})

t.test('the commonest options need no trial', async (t) => {
  const usable = usableOptions('--import=a --max_old_space_size=4096 --no-warnings', () => t.fail('a trial'))
  t.strictSame(usable, ['--max_old_space_size=4096', '--no-warnings'])
})

t.test('exactly the options with which Node.js starts are kept', async (t) => {
  const { below, pick } = seededRandom()
  const [good, bad] = [
    ['--a', '--b=1', '--c "d e"', '--max-old-space-size=99'],
    ['--x', '--y 1', '--max-old-space-size=x'],
  ]
  for (let round = 0; round < 500; round++) {
    const given = Array.from({ length: below(6) }, () => pick([...good, ...bad, '-r a']))
    const usable = usableOptions(given.join('  '), (options) => options.every((option) => good.includes(option)))
    if (usable.join() !== given.filter((option) => good.includes(option)).join()) t.fail(given.join(' '))
  }
})
