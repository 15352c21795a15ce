import { OctetString, Sequence } from 'asn1js'
import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { type DerItem, DerReader, MalformedDer } from './der.ts'

const derItems = (bytes: Buffer): DerItem[] => new DerReader(bytes).all((reader) => reader.item())

t.test('refuses what is not DER', async (t) => {
  for (const hex of ['04', '0402ff', '0481', '048101ff', `04820080${'00'.repeat(128)}`, '30800000', '1f0100', '0488'])
    t.throws(() => derItems(Buffer.from(hex, 'hex')), MalformedDer, hex.slice(0, 10))
})

t.test('splits what a library encodes, and accounts for every byte of a changed encoding or refuses it', async (t) => {
  for (const seed of seedsToRun(20)) {
    const random = seededRandom(seed)
    const contents = [1, 2, 3].map(() => Buffer.alloc(random.pick([0, 1, 127, 128, 255, 256, 70_000]), seed))
    const value = contents.map((content) => new OctetString({ valueHex: Uint8Array.from(content).buffer }))
    const { content: encoded } = derItems(Buffer.from(new Sequence({ value }).toBER()))[0]!
    t.ok(
      derItems(encoded).every(({ content }, i) => content.equals(contents[i]!)),
      `SEED=${seed}`,
    )
    let wrong = 0
    for (let i = 0; i < 50; i++) {
      const changed = Buffer.from(encoded)
      changed[random.below(6)] = random.below(256)
      try {
        if (!Buffer.concat(derItems(changed).map(({ bytes }) => bytes)).equals(changed)) wrong++
      } catch (error) {
        if (!(error instanceof MalformedDer)) wrong++
      }
    }
    t.equal(wrong, 0)
  }
})
