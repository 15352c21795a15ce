import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import t from 'tap'
import { FAR_MS } from '#support/env.js'
import { lacks } from '#support/host/platform.js'
import { systemClock } from '../../../host/index.js'
import { WRONG_MEMBER_MESSAGE, callMemberAt, isWrongAddress, statusOf } from './members.js'

const isWrong = async (urls: string, timeoutMs = FAR_MS): Promise<boolean | undefined> => {
  const response = await callMemberAt(
    urls.split(','),
    { clock: systemClock, dialTimeoutMs: timeoutMs, redials: false },
    timeoutMs,
    statusOf,
  )
  return response.kind === 'failed' ? isWrongAddress(response.reason) : undefined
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
  t.ok(isWrongAddress(WRONG_MEMBER_MESSAGE))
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
