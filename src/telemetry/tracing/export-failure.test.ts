import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { retryDelayMs } from './export-failure.ts'

const STATUS = Buffer.concat([
  Buffer.from([0x1a, 0x32, 0x0a, 0x28]),
  Buffer.from('type.googleapis.com/google.rpc.RetryInfo'),
  Buffer.from([0x12, 0x06, 0x0a, 0x04, 0x08, 0x03, 0x10, 0x00]),
])

t.test('any bytes of a collector give a time or none', async (t) => {
  t.equal(retryDelayMs(STATUS), 3000)
  t.equal(retryDelayMs('text'), undefined)
  const { below } = seededRandom()
  for (let round = 0; round < 20_000; round++) {
    const bytes = Buffer.from(STATUS.subarray(0, below(STATUS.length + 1)))
    for (let i = below(4); i > 0 && bytes.length > 0; i--) bytes[below(bytes.length)] = below(256)
    const delayMs = retryDelayMs(bytes)
    if (delayMs !== undefined && !(delayMs >= 0)) t.fail(bytes.toString('hex'))
  }
})
