import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { StreamTable } from './stream-table.ts'
import { Http2Stream, type StreamOwner } from './stream.ts'

/** The table never calls a stream's owner. */
const owner = {} as StreamOwner
const streamOf = (id: number): Http2Stream => new Http2Stream(id, owner, 0, -1, false)
const idsOf = (table: StreamTable): number[] => [...table].map(({ id }) => id).sort((a, b) => a - b)

t.test('finds the same streams as a Map while they come and go', async (t) => {
  const random = seededRandom()
  const table = new StreamTable()
  const map = new Map<number, Http2Stream>()
  let nextId = 1
  for (let round = 0; round < 30; round++) {
    const wanted = random.pick([0, 3, 40, 3000])
    while (map.size !== wanted) {
      if (map.size < wanted) {
        nextId += 2 * (1 + random.below(3))
        const stream = streamOf(nextId)
        table.add(stream)
        map.set(nextId, stream)
      } else {
        const [id, stream] = random.pick([...map].slice(0, 20))
        table.delete(stream)
        table.delete(stream)
        map.delete(id)
        if (table.get(id) !== undefined) t.fail(`${id} is still there`)
      }
      if (table.size !== map.size) t.fail(`${table.size} instead of ${map.size}`)
    }
    for (const [id, stream] of map) if (table.get(id) !== stream) t.fail(`${id} is missing`)
    t.strictSame(idsOf(table), [...map.keys()])
  }
  table.clear()
  t.same([table.size, idsOf(table)], [0, []])
})

t.test('ids chosen to collide are spread: the slots depend on a number unknown to the client', async (t) => {
  const table = new StreamTable()
  const streams = Array.from({ length: 4096 }, (_, i) => streamOf(1 + i * 2 ** 18))
  for (const stream of streams) table.add(stream)
  let longest = 0
  for (const stream of streams) {
    let length = 0
    for (let at: Http2Stream | undefined = stream; at !== undefined; at = at.nextInSlot) length++
    longest = Math.max(longest, length)
  }
  t.ok(longest < 512, `${longest} of 4096 in one chain`)
})
