import t from 'tap'
import { decodeBase64 } from './base64.ts'

const BYTES = Buffer.from('fbefffd7d7d7fbefffd7', 'hex')

t.test('decodes both alphabets, with any length and spare bits', async (t) => {
  for (let length = 0; length <= BYTES.length; length++) {
    const bytes = BYTES.subarray(0, length)
    for (const encoding of ['base64', 'base64url'] as const) t.same(decodeBase64(bytes.toString(encoding)), bytes)
  }
  for (const text of ['QR==', 'QR', 'Q\r\nQ=\r\n=']) t.same(decodeBase64(text), Buffer.from('A'))
})

t.test('refuses a wrong character at every place', async (t) => {
  const text = BYTES.toString('base64')
  // Node.js skips some of these, stops at one, and takes the others for symbols.
  const changed = [...' !é=-_\u0151'].flatMap((wrong) =>
    Array.from(text.replaceAll('=', ''), (_, i) => text.slice(0, i) + wrong + text.slice(i + 1)),
  )
  t.same([...changed, 'QQ==QUFB', '===='].filter(decodeBase64), [])
})
