import t from 'tap'
import { humanBytes } from '../../base/index.ts'
import { quote, quoteList } from './go-text.ts'

t.test('quotes and sizes are printed as Go prints them', async (t) => {
  t.equal(quote('a"b\\\n\x01é\u200b\u{10ffff}'), '"a\\"b\\\\\\n\\x01é\\u200b\\U0010ffff"')
  t.equal(quoteList(['a', 'b']), '["a" "b"]')
  t.same([5, 82_854_982, 2147483648, 8589934592, 10485760].map(humanBytes), [
    '5 B',
    '83 MB',
    '2.1 GB',
    '8.6 GB',
    '10 MB',
  ])
})
