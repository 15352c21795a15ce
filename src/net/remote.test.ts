import t from 'tap'
import { remoteAddressText } from './remote.ts'

t.test('formats peers like Go', async (t) => {
  t.equal(remoteAddressText({ remoteAddress: '10.0.0.1', remotePort: 5 }), '10.0.0.1:5')
  t.equal(
    remoteAddressText({ remoteAddress: '::ffff:10.0.0.1', remotePort: 5 }),
    '10.0.0.1:5',
    'IPv4 on a dual-stack socket',
  )
  t.equal(remoteAddressText({ remoteAddress: '::1', remotePort: 5 }), '[::1]:5')
  t.equal(remoteAddressText({ remoteAddress: undefined, remotePort: undefined }), '@')
})
