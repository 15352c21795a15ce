import t from 'tap'
import { seededRandom } from '../base/testing.js'
import { parseEndpoint } from './endpoint.js'

t.test('parses endpoints with and without a scheme', async (t) => {
  const cases: [string, string, boolean | undefined, string?][] = [
    ['127.0.0.1:2379', '127.0.0.1:2379', undefined],
    ['localhost:1', 'localhost:1', undefined],
    ['[::1]:2379', '[::1]:2379', undefined],
    ['http://a:1', 'a:1', false],
    ['https://a:1/', 'a:1', true],
    ['HTTPS://[::1]:1', '[::1]:1', true],
    ['unix:///run/x.sock', 'unix:/run/x.sock', undefined, 'x.sock'],
    ['unixs://run/x:12', 'unix:run/x:12', true, 'x'],
    ['unix:/run/x', 'unix:/run/x', undefined, 'x'],
    ['unixs:x', 'unix:x', true, 'x'],
    ['unix://localhost:2379', 'unix:localhost:2379', undefined, 'localhost'],
  ]
  for (const [text, target, secure, fileName] of cases) {
    t.same(parseEndpoint(text), { target, secure, ...(fileName !== undefined && { fileName }) }, text)
  }
})

t.test('any text gives a target', async (t) => {
  const { below } = seededRandom()
  const parts = ['http', 'https', 'unix', 'unixs', '://', ':', '/', 'a', '[::1]', '2379', '', ' ', 'é', '\n', '%']
  for (let round = 0; round < 5000; round++) {
    const text = Array.from({ length: below(7) }, () => parts[below(parts.length)]!).join('')
    const { target, secure } = parseEndpoint(text)
    if (typeof target !== 'string' || !text.includes(target.replace(/^unix:/, ''))) t.fail(JSON.stringify(text))
    if (/^https:\/\//.test(text) && !text.includes('\n') && secure !== true) t.fail(JSON.stringify(text))
  }
})
