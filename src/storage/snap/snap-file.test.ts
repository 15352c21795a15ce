import t from 'tap'
import { index, term, type MemberId } from '../../base/index.ts'
import type { LogSnapshot } from '../../env/index.ts'
import { MalformedRecord } from '../format/errors.ts'
import { decodeSnapFile, encodeSnapFile } from './snap-file.ts'

const snapshotAt = (at: number, data = 'data'): LogSnapshot => ({
  index: index(at),
  term: term(2),
  confState: {
    voters: [1n, 0xffff_ffff_ffff_ffffn] as MemberId[],
    learners: [3n] as MemberId[],
    votersOutgoing: [],
    learnersNext: [],
    autoLeave: false,
  },
  data: Buffer.from(data),
})

t.test('a snapshot file has the bytes of the format', async (t) => {
  const hex = Buffer.from(encodeSnapFile(snapshotAt(7, 'xy'))).toString('hex')
  const confState = '0801' + '08ffffffffffffffffff01' + '1003' + '2800'
  const body = '0a027879' + '1217' + '0a11' + confState + '1007' + '1802'
  t.match(hex, new RegExp(`^08[0-9a-f]{2,10}12${(body.length / 2).toString(16)}${body}$`))
  const back = decodeSnapFile(Buffer.from(hex, 'hex'))
  t.same({ ...back, data: Buffer.from(back.data) }, snapshotAt(7, 'xy'))
  t.same(decodeSnapFile(encodeSnapFile(snapshotAt(1, ''))).data.length, 0, 'data may be empty')
})

t.test('detects every corrupt byte and every cut of a snapshot file', async (t) => {
  const bytes = encodeSnapFile(snapshotAt(300, 'some content'))
  for (let i = 0; i < bytes.length; i++) {
    for (let bit = 0; bit < 8; bit++) {
      const damaged = Uint8Array.from(bytes)
      damaged[i]! ^= 1 << bit
      t.throws(() => decodeSnapFile(damaged), MalformedRecord, `bit ${bit} of byte ${i}`)
    }
    t.throws(() => decodeSnapFile(bytes.subarray(0, i)), MalformedRecord, `cut at ${i}`)
  }
})
