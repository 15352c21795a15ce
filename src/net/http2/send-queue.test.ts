// The memory that a source keeps while its stream is stalled, and how much of it is counted.
import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import t from 'tap'
import { SourceReader } from '../../api/invoker/index.ts'
import { BLOCK_BYTES, type PooledBytes } from '../../base/index.ts'
import { type BlockGenerator, createMessageSource } from '../../env/index.ts'
import { SendQueue } from './send-queue.ts'

const out = new Uint8Array(BLOCK_BYTES)

/** Returns a queue with a long source, of which `block` has been pulled. */
function pulled(block: PooledBytes): SendQueue {
  function* produce(rest: PooledBytes[]): BlockGenerator {
    yield rest.pop()
    return undefined
  }
  const listener = { onPulled: () => undefined, onPullFailed: () => t.fail('the pull failed') }
  const queue = new SendQueue()
  queue.push(new SourceReader(createMessageSource(10 * BLOCK_BYTES, produce([block])), listener))
  queue.source!.pull()
  return queue
}

t.test('a block without reserved memory counts whole until its last byte is sent', async (t) => {
  for (const countsWhole of [false, true]) {
    const queue = pulled(Object.assign(new Uint8Array(BLOCK_BYTES), { countsWhole }))
    queue.take(BLOCK_BYTES - 1, out, 0)
    t.equal(queue.pulledBytes, countsWhole ? BLOCK_BYTES : 1)
    queue.take(1, out, 0)
    t.equal(queue.pulledBytes, 0)
  }
})

t.test('a block that is sent is freed before the next pull', async (t) => {
  const { queue, sent } = ((block) => ({ queue: pulled(block), sent: new WeakRef(block) }))(out.slice())
  queue.take(BLOCK_BYTES, out, 0)
  await setImmediate()
  setFlagsFromString('--expose-gc')
  runInNewContext('gc()')
  t.equal(sent.deref()?.length, undefined)
  t.equal(queue.sourceCount, 1)
})
