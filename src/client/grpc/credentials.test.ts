import { Socket } from 'node:net'
import t from 'tap'
import { rejects } from '#support/match.ts'
import type { ClientEndpoint } from '../../base/index.ts'
import { credentialsOf } from './credentials.ts'

t.test('a reset while the certificate files are read fails the connection, not the process', async (t) => {
  const socket = new Socket()
  const reset = new Error('read ECONNRESET')
  const again = () => new Promise<object>((resolve) => socket.destroy(reset).once('close', () => resolve({})))
  const credentials = credentialsOf({ secure: true } as ClientEndpoint, { again })
  const connector = credentials._createSecureConnector({ scheme: 'dns', path: 'localhost:2379' }, {})
  await rejects(t, connector.connect(socket), reset)
})
