import t from 'tap'
import { readOnly } from './read-only.ts'

t.test('a failing close hides neither the result nor the error of the block', async (t) => {
  let closes = 0
  const close = async (): Promise<void> => {
    closes++
    throw new Error('cannot close')
  }
  const use = async (read: () => string): Promise<string> => {
    await using file = readOnly({ read, close })
    return file.read()
  }
  t.equal(await use(() => 'text'), 'text')
  const failure = Object.assign(new Error('cannot read'), { code: 'EIO' })
  const fail = (): never => {
    throw failure
  }
  t.equal(await use(fail).catch((error: unknown) => error), failure)
  t.equal(closes, 2)
})
