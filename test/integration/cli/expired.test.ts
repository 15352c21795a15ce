// A member with expired certificates: its log, `quorate status` and `quorate health` name the cause, and their advice works.
import { createPrivateKey, createPublicKey } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import t from 'tap'
import { issueCertificate } from '#src/net/index.ts'
import { containing, matches } from '#support/match.ts'
import { cleanEnvironment } from '../../support/child.ts'
import { freePort } from '../../support/ports.ts'
import { programWith } from '../../support/program.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { READY_LINE } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Pki } from './pki.ts'

const END = '2020-01-02T03:04:05Z'
const workbench = new Workbench(t)
const pki = new Pki(workbench)
await pki.must('create m1=127.0.0.1')

async function expire(name: string): Promise<void> {
  const profile = pki.certificate(name)
  const key = createPrivateKey(pki.read('ca.key'))
  const issuer = name === 'ca' ? { key } : { key, certificate: pki.certificate('ca') }
  const validity = { notBefore: new Date(0), notAfter: new Date(END) }
  const publicKey = createPublicKey(pki.read(`${name}.key`))
  writeFileSync(pki.at(`${name}.crt`), String(await issueCertificate({ profile, publicKey, ...validity }, issuer)))
}

for (const name of ['m1/server', 'm1/peer', 'root']) await expire(name)
const [port, peerPort] = [await freePort(), await freePort()]
const own = (value: string): string =>
  value.replace(':2379', `:${port}`).replace(':2380', `:${peerPort}`).replace('/etc/quorate', pki.at('m1'))
const settings = Object.fromEntries(Object.entries(pki.settings('m1')).map(([name, value]) => [name, own(value)]))
const member = workbench.spawn(...programWith(['--data-dir', workbench.directory()]), {
  env: { ...cleanEnvironment(), ...settings },
})
await waitFor('the member', () => member.stderr.includes(READY_LINE), { detail: () => member.stderr })

const ENDPOINT = `--endpoints=127.0.0.1:${port}`
const TLS = [`--cacert=${pki.at('ca.crt')}`, `--cert=${pki.at('root.crt')}`, `--key=${pki.at('root.key')}`]
const run = (args: readonly string[], env = {}) =>
  quorateCommand(workbench, [...args, '--dial-timeout=15s', '--command-timeout=60s'], env)

t.test('the start names each expired file', async (t) => {
  const records = member.stderr.split('\n').filter((line) => line.includes('certificate has expired'))
  matches(
    t,
    records.map((line): unknown => JSON.parse(line)),
    ['peer', 'server'].map((role) => ({ level: 'warn', file: pki.at(`m1/${role}.crt`), cause: `expired at ${END}` })),
  )
})

t.test('status and health tell which certificate has expired, until it is renewed', async (t) => {
  const both = `the server's certificate expired at ${END}, and the client certificate expired at ${END}: replace`
  matches(t, await run(['status', ENDPOINT, ...TLS]), {
    code: 1,
    stdout: new RegExp(`unhealthy.*${both}`, 's'),
    stderr: /is not healthy; a certificate has expired\n/,
  })
  matches(t, await run(['health', ENDPOINT, ...TLS]), { code: 1, stderr: containing(both) })
  matches(t, await run(['health'], settings), {
    code: 1,
    stderr: containing(`: the client certificate expired at ${END}`),
  })

  await pki.must('renew m1')
  matches(t, await run(['health', ENDPOINT, ...TLS]), {
    code: 1,
    stderr: containing(`: the client certificate expired at ${END}`),
  })
  await expire('ca')
  matches(t, await run(['health', ENDPOINT, ...TLS]), {
    stderr: /the CA of the server expired .*"quorate cert renew --ca"/,
  })
  await pki.must('renew --ca')
  matches(t, await run(['status', ENDPOINT, ...TLS]), { code: 0 })
})

t.test('health without TLS, or without a certificate, says what is missing', async (t) => {
  const plain = await run(['health', ENDPOINT])
  matches(t, plain, { code: 1, stderr: containing(`if it expects TLS, use https://127.0.0.1:${port} with --cacert`) })
  matches(t, await run(['health', `https://127.0.0.1:${port}`, TLS[0]!]), { code: 1, stderr: /give --cert and --key/ })
  matches(t, await run(['health', `https://127.0.0.1:${port}`, ...TLS]), { code: 0 })
})
