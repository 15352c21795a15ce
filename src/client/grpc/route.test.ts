import t from 'tap'
import { parseEndpoint } from '../../base/index.ts'
import { credentialsOf } from './credentials.ts'
import { routeTo } from './route.ts'

t.test('a direct route ignores the proxy of the environment, and still dials the given address', async (t) => {
  const { env } = process
  t.teardown(() => void (process.env = env))
  process.env = { HTTPS_PROXY: 'http://proxy.test:3128' }
  const endpoint = parseEndpoint('member.test:2379')
  const credentials = credentialsOf(endpoint, undefined)
  t.equal(routeTo(endpoint, credentials).target, 'proxy.test:3128')
  t.equal(routeTo(endpoint, credentials, undefined, true).target, 'member.test:2379')
  t.equal(routeTo(endpoint, credentials, '192.0.2.1', true).target, 'ipv4:192.0.2.1:2379')
})
