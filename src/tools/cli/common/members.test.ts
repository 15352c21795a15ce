import { once } from 'node:events'
import { createServer as createHttp2Server } from 'node:http2'
import { type AddressInfo, createServer } from 'node:net'
import t from 'tap'
import { FAR_MS } from '#support/env.ts'
import { lacks } from '#support/host/platform.ts'
import { matches } from '#support/match.ts'
import type { Endpoint } from '../../../client/index.ts'
import { systemClock } from '../../../host/index.ts'
import { WRONG_MEMBER_MESSAGE, callMemberAt, statusOf, statusOfMember } from './members.ts'

const isWrong = async (urls: string, timeoutMs = FAR_MS): Promise<boolean | undefined> => {
  const response = await callMemberAt(
    urls.split(','),
    { clock: systemClock, dialTimeoutMs: timeoutMs, redials: false },
    timeoutMs,
    statusOf,
  )
  return response.kind === 'failed' ? response.isWrongAddress : undefined
}

t.test('tells an address that does not lead to a member from a silent member', async (t) => {
  const silent = createServer((socket) => socket.on('error', () => undefined).resume())
  await once(silent.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void silent.close())
  const frozen = `127.0.0.1:${(silent.address() as AddressInfo).port}`
  t.equal(await isWrong(frozen, 100), false)
  // This label is too long for a DNS query.
  const unknown = `${'a'.repeat(64)}:2379`
  t.equal(await isWrong(unknown), true)
  for (const urls of [`${frozen},${unknown}`, `${unknown},${frozen}`]) t.equal(await isWrong(urls, 500), false, urls)
})

t.test('an answer of another member shows a wrong address', async (t) => {
  const server = createHttp2Server()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void server.close())
  const other = { unary: async () => ({ header: { memberId: 2n } }) } as unknown as Endpoint
  const urls = [`127.0.0.1:${(server.address() as AddressInfo).port}`]
  const response = await callMemberAt(urls, { clock: systemClock, dialTimeoutMs: FAR_MS }, FAR_MS, () =>
    statusOfMember(1n)(other),
  )
  matches(t, response, { reason: WRONG_MEMBER_MESSAGE, isOtherMember: true, isWrongAddress: true })
})

t.test('a forwarder that drops its connections leads to no member', async (t) => {
  for (const drop of ['end', 'resetAndDestroy'] as const) {
    const forwarder = createServer((socket) => socket.on('error', () => undefined).once('data', () => socket[drop]()))
    await once(forwarder.listen(0, '127.0.0.1'), 'listening')
    t.teardown(() => void forwarder.close())
    t.equal(await isWrong(`127.0.0.1:${(forwarder.address() as AddressInfo).port}`), true, drop)
  }
})

t.test('a missing Unix socket leads to no member', { skip: lacks.socketFiles }, async (t) => {
  t.equal(await isWrong('unix:///nonexistent/etcd.sock'), true)
})
