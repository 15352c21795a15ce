import t from 'tap'
import { ProbeSource, Puller } from '#support/api/invoker.ts'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { type BlockGenerator, closeSource, Code, joinParts, createMessageSource } from '../../env/index.ts'

const FAILED = { code: Code.unavailable, message: 'failed' }

function* blocksOf(...sizes: number[]): BlockGenerator {
  for (const size of sizes) yield Buffer.alloc(size)
  return undefined
}

t.test('joined parts give their bytes in order, and each is released once wherever the reading ends', async (t) => {
  for (const seed of seedsToRun(30)) {
    const random = seededRandom(seed)
    const contents = Array.from({ length: 5 }, () => random.bytes(random.pick([0, 1, 5000, 300_000])))
    const parts = contents.map((bytes) => (random.chance(50) ? bytes : new ProbeSource(bytes)))
    const probes = parts.filter((part) => part instanceof ProbeSource)
    let released = 0
    const source = joinParts([joinParts(parts.slice(0, 2)), ...parts.slice(2)], () => released++)
    const puller = new Puller(source)
    for (let pulls = random.pick([0, 1, 3, 100]); pulls > 0; pulls--) puller.pull()
    puller.close()
    closeSource(source)
    const got = Buffer.concat(puller.pieces)
    t.ok(got.equals(Buffer.concat(contents).subarray(0, puller.isOver ? undefined : got.length)), `seed ${seed}`)
    t.same([released, ...probes.map(({ closeCount }) => closeCount)], [1, ...probes.map(() => 1)])
    t.equal(source.isInMemory, probes.length === 0)
  }
})

t.test('a part that fails before its first byte holds back the head before it, and closes the rest', async (t) => {
  const [first, second] = [new ProbeSource(Buffer.alloc(10)), new ProbeSource(Buffer.alloc(10))]
  first.isSlow = true
  const puller = new Puller(joinParts([Buffer.of(1), first, second]))
  puller.pull()
  first.fail(FAILED)
  await Promise.resolve()
  t.same([puller.pieces, puller.failure, first.closeCount, second.closeCount], [[], FAILED, 1, 1])
})

t.test('a source that does not keep its size fails', async (t) => {
  for (const [size, message] of [
    [4, /shorter/],
    [6, /longer/],
  ] as const) {
    const puller = new Puller(createMessageSource(10, blocksOf(5, size)))
    t.same(puller.pullAll(), [])
    matches(t, puller.failure, { code: Code.internal, message })
  }
})

t.test('a reader may be closed from within its generator', async (t) => {
  let released = 0
  function* closing(): BlockGenerator {
    puller.close()
    return yield* blocksOf(10)
  }
  const puller = new Puller(createMessageSource(10, closing(), () => released++))
  puller.pull()
  t.same([puller.pieces, puller.failure, released], [[], undefined, 1])
})
