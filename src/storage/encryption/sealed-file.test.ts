import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { rejects } from '#support/match.ts'
import { memorySource } from '../index.ts'
import { Cipher } from './cipher.ts'
import { BLOCK_BYTES, FileSealer, openSealedFile } from './sealed-file.ts'
import { testKey } from '#support/storage/encryption.ts'

const cipher = new Cipher([testKey('a')])
const { below } = seededRandom()
const PLAIN = Buffer.from(new Uint8Array(3 * BLOCK_BYTES + 7).map(() => below(256)))

const seal = (plain: Buffer): Buffer => {
  const file = new FileSealer(cipher)
  const parts: Uint8Array[] = []
  for (let pos = 0; pos < plain.length;) parts.push(file.add(plain.subarray(pos, (pos += below(2 * BLOCK_BYTES)))))
  return Buffer.concat([...parts, file.end()])
}

t.test('any range of a file of any size reads as it was written', async (t) => {
  for (const size of [0, 1, BLOCK_BYTES - 1, BLOCK_BYTES, BLOCK_BYTES + 1, 2 * BLOCK_BYTES, PLAIN.length]) {
    const plain = PLAIN.subarray(0, size)
    const file = await openSealedFile(memorySource('f', seal(plain)), cipher)
    t.equal(file.sizeBytes, size)
    for (let i = 0; i < 30; i++) {
      const [at, length] = [below(size + 2), below(size + 2)]
      if (!plain.subarray(at, at + length).equals(await file.read(at, length))) t.fail(`${length} at ${at} of ${size}`)
    }
  }
})

t.test('cut files, changed bytes, and blocks from another place or file are corruption', async (t) => {
  const [one, other] = [seal(PLAIN), seal(PLAIN)]
  const at = (block: number): number => 32 + block * (BLOCK_BYTES + 54)
  const withBlock = (from: Buffer, block: number): Buffer =>
    Buffer.concat([one.subarray(0, at(1)), from.subarray(at(block), at(block + 1)), one.subarray(at(2))])
  const read = async (bytes: Uint8Array): Promise<Uint8Array> =>
    (await openSealedFile(memorySource('f', bytes), cipher)).read(0, PLAIN.length)
  t.ok(PLAIN.equals(await read(withBlock(one, 1))))
  const cut = [16, at(0), at(1), at(3), one.length - 1].map((end) => one.subarray(0, end))
  const changed = [20, 36, 40, below(one.length)].map((pos) => Buffer.from(one).fill(one[pos]! ^ 1, pos, pos + 1))
  for (const bytes of [withBlock(one, 2), withBlock(other, 1), ...cut, ...changed]) {
    await rejects(t, read(bytes), { name: 'BboltCorrupt' })
  }
})
