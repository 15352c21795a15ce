import t from 'tap'
import { quote } from './quote.ts'

t.test('quotes text like Go', async (t) => {
  t.equal(quote('a"b\\\n\x01é\u200b\u{10ffff}'), '"a\\"b\\\\\\n\\x01é\\u200b\\U0010ffff"')
  t.equal(quote('\x7f \ufffd'), '"\\x7f \ufffd"')
})
