import t from 'tap'
import { errorText } from './errors.ts'

t.test('a disposal that fails after another error gives its own message', async (t) => {
  const work = async (): Promise<void> => {
    await using _ = { [Symbol.asyncDispose]: () => Promise.reject(new Error('close: input/output error')) }
    throw new Error('write: input/output error')
  }
  t.equal(await work().catch(errorText), 'close: input/output error')
})
