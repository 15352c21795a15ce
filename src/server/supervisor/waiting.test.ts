import { once } from 'node:events'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { deriveCertificates } from './certificates.ts'
import { WaitReport, probeReadiness } from './waiting.ts'

t.test('a member that responds to all but /readyz, as without a quorum, is not called unreachable', async (t) => {
  const tls = await deriveCertificates(['s'.repeat(32)], ['127.0.0.1'])
  const server = createServer(tls.server, ({ url }, response) => void (url === '/readyz' || response.end()))
  t.teardown(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  t.equal(await probeReadiness({ host: '127.0.0.1', port }, tls), 'is not ready')
})

t.test('a new member that waits for a dead one says to remove that, also if it is still in peers', async (t) => {
  const dead = { host: 'c', port: 2379, name: 'c' }
  for (const problem of [undefined, 'is not reachable']) {
    let reason: unknown
    const report = new WaitReport(({ fields }) => void (reason = fields['reason']), 0)
    report.tell([dead], [problem], { why: 'c is needed', code: 'absent-members' }, 60_000)
    t.match(reason, /c is needed; .* remove it first/)
    report.tell([dead], [problem], { why: 'c must be connected for 5 s first' }, 60_000)
    t.notMatch(reason, /remove/)
  }
})
