import t from 'tap'
import { WORDINGS } from './wordings.js'

t.test('keeps the words that members of earlier releases send and recognise', async (t) => {
  const { acceptWrites, noSpace, tunnelFailed, archive } = WORDINGS
  t.strictSame(
    [acceptWrites, noSpace, tunnelFailed, archive],
    ['accept writes', 'NOSPACE', 'the tunnel through it failed', 'archive'],
  )
})
