import t from 'tap'
import { connectionsMaxOf } from './connections-max.ts'

const GIB = 2 ** 30

t.test('clients get the files that the server itself does not need, and always a share', async (t) => {
  t.equal(connectionsMaxOf(1024, 0), 874)
  t.equal(connectionsMaxOf(1024, 2 * GIB), 618, 'value files count')
  t.equal(connectionsMaxOf(65_536, 64 * GIB), 57_194)
  t.equal(connectionsMaxOf(160, GIB), 40)
  t.equal(connectionsMaxOf(64, GIB), 16)
})
