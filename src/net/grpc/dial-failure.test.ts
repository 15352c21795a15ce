import t from 'tap'
import { LookupFailed } from '../../host/index.ts'
import { CertificateRefused } from '../../trust/index.ts'
import { closedAfterTlsText, connectFailure, dialCauseOf, handshakeFailure } from './dial-failure.ts'

const failed = (code: string, more: object = {}): Error => Object.assign(new Error('as Node.js says'), { code }, more)

t.test('explains connections that could not be made', async (t) => {
  for (const [message, expected] of [
    ['connect ECONNREFUSED 10.0.0.1:2380', 'dial tcp 10.0.0.1:2380: connect: connection refused'],
    ['connect EHOSTUNREACH [::1]:1', 'dial tcp [::1]:1: connect: no route to host'],
    ['connect ENOENT /run/a', 'dial unix /run/a: connect: no such file or directory'],
    ['connect EWHATEVER 1.1.1.1:1', 'connect EWHATEVER 1.1.1.1:1'],
    ['something else', 'something else'],
  ] as const) {
    t.equal(connectFailure(new Error(message)), expected)
  }
  t.equal(
    connectFailure(new LookupFailed('lookup no.example: no such host')),
    'dial tcp: lookup no.example: no such host',
  )
})

t.test('the cause comes from the kind of the error, whatever its words', async (t) => {
  for (const [error, expected] of [
    [failed('ECONNREFUSED'), 'refused'],
    [new LookupFailed('any words'), 'lookup'],
    [new CertificateRefused('any words'), 'tls'],
    [new CertificateRefused('any words', 'revoked'), undefined],
    [failed('ERR_SSL_TLSV1_ALERT_UNKNOWN_CA'), 'tls'],
    [failed('EPROTO', { message: 'write EPROTO 00:error:0A00010B:SSL routines:f:wrong version number:a.c:1:' }), 'tls'],
    [failed('ECONNRESET'), undefined],
    [new Error('dial tcp: lookup a: tls: x509: words alone'), undefined],
  ] as const) {
    t.equal(dialCauseOf(error), expected, error.message)
  }
})

t.test('explains handshakes that failed on this side', async (t) => {
  for (const [error, expected] of [
    [failed('ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED'), 'remote error: tls: certificate required'],
    [failed('ERR_SSL_TLSV1_ALERT_UNKNOWN_CA'), 'remote error: tls: unknown certificate authority'],
    [failed('ECONNRESET'), 'EOF'],
    [failed('OTHER'), 'as Node.js says'],
    [new Error('no code'), 'no code'],
  ] as const) {
    t.equal(handshakeFailure(error), expected)
  }
})

t.test('explains connections closed after the handshake', async (t) => {
  t.equal(closedAfterTlsText(undefined), 'remote error: tls: bad certificate')
  const alert =
    'error:0A:SSL routines:ssl3_read_bytes:tlsv13 alert certificate required:rec_layer_s3.c:1:SSL alert number 116'
  t.equal(closedAfterTlsText(new Error(alert)), 'remote error: tls: certificate required')
})
