import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { Archive } from './archive.ts'
import { findCorruptTail } from './lost-end.ts'
import { findCoveringLogs, findPointInTime, NotInArchive } from './point-in-time.ts'
import { TestingArchive } from '#support/backup/archive/archive.ts'

const [SPAN, ONE, OTHER] = ['aaaaaaaa', '11111111', '22222222']

/** Returns an archive of the revisions 10 to 20 with a changed log. */
const changed = (change: (bytes: Buffer) => Uint8Array, to = 20): TestingArchive => {
  const store = new TestingArchive()
  store.full(SPAN, 10)
  store.log(SPAN, ONE, 10, to)
  store.change(ONE, change)
  return store
}

const lostEndOf = async (store: TestingArchive): Promise<string | undefined> =>
  findCorruptTail(await Archive.open(store))
const zeroEnd = (bytes: Buffer): Buffer => bytes.fill(0, bytes.length - 30)

t.test('a log that is cut at any byte is not corrupt', async (t) => {
  const [{ sizeBytes } = { sizeBytes: 0 }] = (await changed((bytes) => bytes).list()).slice(-1)
  const found = new Set<string | undefined>()
  for (let end = 0; end <= sizeBytes; end++) found.add(await lostEndOf(changed((bytes) => bytes.subarray(0, end))))
  t.ok(sizeBytes > 300)
  t.same([...found], [undefined])
})

t.test('no corruption of the newest log shortens the history unnoticed', async (t) => {
  const random = seededRandom()
  const outcomes = new Set<string>()
  for (let run = 0; run < 500; run++) {
    const store = changed((bytes) => {
      const at = random.below(bytes.length)
      if (random.chance(50)) bytes[at]! ^= 1 << random.below(8)
      else bytes.fill(random.chance(50) ? 0 : random.bytes(64), Math.min(at, bytes.length - 8))
      return bytes
    })
    const archive = await Archive.open(store)
    const { timeline, bases, revision } = await findPointInTime(archive, { kind: 'newest' })
    const isCovered = await findCoveringLogs(archive, timeline, bases[0]!, revision).then(
      () => true,
      (error: unknown) => !(error instanceof NotInArchive),
    )
    outcomes.add(
      (await findCorruptTail(archive)) !== undefined ? 'lost end' : isCovered ? `revision ${revision}` : 'gap',
    )
  }
  t.same([...outcomes].sort(), ['gap', 'lost end'])
})

t.test('a corrupt end does not count once a later log goes on', async (t) => {
  t.match(await lostEndOf(changed(zeroEnd, 12)), /^memory\/log-11-.*\.events is corrupt from byte \d+ on/)
  for (const [timeline, writer] of [
    [SPAN, ONE],
    [SPAN, OTHER],
    ['bbbbbbbb', OTHER],
  ] as const) {
    const store = changed(zeroEnd, 12)
    store.log(timeline, writer, 11, 13, 5000)
    t.equal(await lostEndOf(store), undefined)
    store.change(writer, () => new Uint8Array(0))
    t.ok(await lostEndOf(store), 'an empty log tells nothing')
  }
  const store = changed(zeroEnd, 12)
  store.log(SPAN, OTHER, 10, 11)
  t.ok(await lostEndOf(store), 'the other archiver may have stopped earlier')
})
