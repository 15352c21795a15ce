import t from 'tap'
import { seededRandom } from '#support/base.js'
import { Chunk, ChunkDirectory } from './chunk-directory.js'

t.test('the directory is like a plain list through any replacements', async (t) => {
  const random = seededRandom()
  const directory = new ChunkDirectory()
  const list: Chunk[] = []
  for (let step = 1; step <= 2000; step++) {
    list.push(new Chunk(step * 2 ** 30, 0))
    directory.append(list.at(-1)!)
    const pos = random.below(list.length)
    const count = Math.min(1 + random.below(3), list.length - pos)
    const { main } = list[pos]!
    const room = (list[pos + count]?.main ?? main + 2) - main
    const chunks = Array.from({ length: random.below(3) }, (_, i) => new Chunk(main + (i * room) / 2, 0))
    directory.replace(pos, count, chunks)
    if (!list.splice(pos, count, ...chunks).every(({ dropped }) => dropped)) t.fail(`step ${step}: not dropped`)
    if (random.below(20) === 0) directory.closeGap()
    const isSame = list.every((chunk, i) => directory.at(i) === chunk && directory.locate(chunk.main, 0) === i)
    if (!isSame || directory.at(list.length) !== undefined || directory.last !== list.at(-1)) t.fail(`step ${step}`)
  }
  t.equal(directory.length, list.length)
})
