import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { ChunkBuilder, ChunkView } from './chunk.ts'
import { type Chunk, ChunkDirectory } from './chunk-directory.ts'

const FIELD_ENDS = {
  rowBytes: 2 ** 31,
  deadCount: 2 ** 16,
  deadBytes: 2 ** 31,
  deadRowBytes: 2 ** 16,
  tablePage: 2 ** 31,
  tableAt: 2 ** 16,
}
const WRITABLE = Object.keys(FIELD_ENDS) as (keyof typeof FIELD_ENDS)[]
const FIELDS = [...WRITABLE, 'main', 'sub', 'serial', 'digestCrc', 'digestCount', 'view'] as const
type Plain = { -readonly [Name in (typeof FIELDS)[number]]: Chunk[Name] }

/** The model of a new chunk. */
const plainOf = ({ serial }: Chunk, main: number, sub: number): Plain => {
  const sizes = { rowBytes: 0, deadCount: 0, deadBytes: 0, deadRowBytes: 0 }
  return { ...sizes, main, sub, serial, tablePage: 0, tableAt: 0, digestCrc: 0, digestCount: 0, view: undefined }
}

function newView(): ChunkView {
  const builder = new ChunkBuilder()
  builder.addRevision(1, 0, false, Buffer.of())
  return new ChunkView(builder.build())
}

t.test('the directory is like a list of plain objects through any changes', async (t) => {
  const { below, chance, pick } = seededRandom()
  const directory = new ChunkDirectory()
  const list: Plain[] = []
  const dropped: Chunk[] = []
  const serials = new Set<number>()
  let [main, sub, created] = [2 ** 40, 0, 0]
  const note = (chunk: Chunk, main: number, sub: number): Plain => {
    created++
    serials.add(chunk.serial)
    return plainOf(chunk, main, sub)
  }
  for (let step = 1; step <= 400; step++) {
    for (let left = chance(5) ? 1500 : 1 + below(5); left > 0; left--) {
      ;[main, sub] = chance(50) ? [main + 1, 0] : [main, sub + 1024]
      list.push(note(directory.append(main, sub), main, sub))
    }
    for (let left = 20; left > 0; left--) {
      const pos = below(list.length)
      const [chunk, plain, name] = [directory.at(pos)!, list[pos]!, pick(WRITABLE)]
      chunk[name] = plain[name] = below(FIELD_ENDS[name])
      const digest = { crc: below(2 ** 32), count: below(1000) }
      chunk.setDigest(digest)
      Object.assign(plain, { digestCrc: digest.crc | 0, digestCount: digest.count })
      plain.view = chance(50) ? newView() : undefined
      if (plain.view === undefined) chunk.evict()
      else chunk.hold(plain.view)
    }
    const pos = below(list.length)
    const count = Math.min(1 + below(chance(20) ? 3000 : 3), list.length - pos)
    const [first, next] = [list[pos]!, list[pos + count]]
    const room = next?.main === first.main ? next.sub - first.sub : 3
    const subs = [0, 1, 2].slice(0, Math.min(below(4), room)).map((offset) => first.sub + offset)
    const chunks = subs.map((sub) => directory.create(first.main, sub))
    dropped.push(directory.at(pos)!, directory.at(pos + count - 1)!)
    directory.replace(pos, count, chunks)
    list.splice(pos, count, ...chunks.map((chunk, i) => note(chunk, first.main, subs[i]!)))
    if (chance(10)) directory.closeGap()
    const isSame = list.every((plain, i) => {
      if (step % 50 !== 0 && Math.abs(i - pos) > 5 && i % 64 !== step % 64) return true
      const chunk = directory.at(i)!
      const isFound = directory.locate(plain.main, plain.sub) === i && directory.rowAt(i)?.view === plain.view
      return isFound && !chunk.dropped && FIELDS.every((name) => chunk[name] === plain[name])
    })
    const ends = [-1, list.length].flatMap((pos) => [directory.at(pos), directory.rowAt(pos)])
    if (!isSame || directory.length !== list.length || ends.some(Boolean)) throw new Error(`step ${step}`)
  }
  t.equal(serials.size, created)
  t.ok(
    dropped.every((chunk) => chunk.dropped && chunk.row === undefined),
    'also when their records are in use again',
  )
  t.throws(() => dropped[0]!.rowBytes, /a dropped chunk is used/)
})
