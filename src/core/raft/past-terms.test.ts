import t from 'tap'
import { type Term, index } from '../../base/index.ts'
import { PastTerms } from './past-terms.ts'

t.test('knows the newest 1024 terms, however many entries they have', async (t) => {
  const terms = new PastTerms({ index: index(2), term: 1 as Term })
  const termsAt = (...indexes: number[]) => indexes.map((at) => terms.at(index(at)))
  for (let at = 3; at < 2050; at++) terms.note(index(at), Math.floor(at / 2) as Term)
  t.strictSame(termsAt(1, 2, 3, 4, 2049), [undefined, 1, 1, 2, 1024])
  terms.note(index(2050), 1025 as Term)
  t.strictSame(termsAt(3, 4, 2049, 2050), [undefined, 2, 1024, 1025])
  const agreements = [1, 2, 1024, 1025].map((term) => terms.agreementAtOrBelow(index(100), term as Term))
  t.strictSame(agreements, [3, 5, 100, 100])
})
