// Status of HTTP/1.1 methods by path on the client port. Compared with real etcd where that is installed.
import { connect } from 'node:net'
import t from 'tap'
import { missingReference } from '../../support/reference-etcd.ts'
import type { ServerKind } from '../../support/server.ts'
import { Workbench } from '../../support/workbench.ts'

const METHODS = [
  'GET',
  'HEAD',
  'POST',
  'PUT',
  'DELETE',
  'PATCH',
  'PROPFIND',
  'TRACE',
  'CONNECT',
  'M-SEARCH',
  'get',
  'FOO',
  'PRI',
]
const CASES = [
  ['/version', 200, 405],
  ['/health', 200, 405],
  ['/debug/vars', 200, 405],
  ['/metrics', 200, 200],
  ['/none', 404, 404],
] as const

/** Returns the head of the response, in lower case; empty when there is none. */
const answerTo = (port: number, method: string, path: string): Promise<string> =>
  new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    const socket = connect(port, '127.0.0.1')
    socket.on('data', (chunk: Buffer) => chunks.push(chunk))
    socket.on('error', reject)
    socket.on('close', () =>
      resolve(Buffer.concat(chunks).toString('latin1').split('\r\n\r\n', 1).join('').toLowerCase()),
    )
    socket.write(`${method} ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n`)
  })

for (const kind of ['quorate', 'reference'] satisfies ServerKind[]) {
  const skip = kind === 'reference' && missingReference('3.7')
  t.test(`returns the expected status for HTTP/1.1 methods: ${kind}`, { skip }, async (t) => {
    const { clientPort } = await new Workbench(t).start(kind)
    for (const [path, forGet, forOthers] of CASES) {
      for (const method of METHODS) {
        const head = await answerTo(clientPort, method, path)
        const status = method === 'GET' ? forGet : forOthers
        t.match(head, new RegExp(`^http/1\\.1 ${status} `), `${method} ${path}`)
        if (status === 405) t.match(head, /\r\nallow: get(\r\n|$)/, `${method} ${path}`)
      }
      t.match(await answerTo(clientPort, 'OPTIONS', path), /^http\/1\.1 200 /)
      t.match(await answerTo(clientPort, '(', path), /^http\/1\.1 400 /)
    }
  })
}
