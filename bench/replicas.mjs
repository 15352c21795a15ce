// Cost of read replicas for a client that writes one key after the other, on the simulated network of
// test/sim/replica-world.ts. Times are simulated, so every machine prints the same. Run after a build:
//
//   node bench/replicas.mjs [COUNT...]
import { measure, put, read, startWorld } from '../dist-test/test/sim/replica-world.js'
import { sized } from './support/brief.mjs'

const WRITES = sized(1000, 10)
const counts = process.argv.length > 2 ? process.argv.slice(2).map(Number) : sized([0, 1, 5, 20], [1])

/** Returns the mean costs of a write, and the longest time from a write's response to the last replica. */
async function writes(world) {
  const { cluster, leader, replicas } = world
  const answeredMs = new Map()
  let behindMs = 0
  const means = await measure(world, WRITES, async () => {
    await put(leader)
    const nowMs = cluster.clock.monotonicMs()
    answeredMs.set(leader.member.revision, nowMs)
    for (const { member } of replicas)
      behindMs = Math.max(behindMs, nowMs - (answeredMs.get(member.revision + 1) ?? nowMs))
  })
  return { ...means, behindMs }
}

const both = ({ ms, messages }) => `${ms.toFixed(2)} / ${messages.toFixed(1)}`
console.log(
  '| replicas | write, ms / messages | the same with plain learners | longest delay of an event, ms | linearizable read, ms / messages |',
)
console.log('| --- | --- | --- | --- | --- |')
for (const count of counts) {
  const world = await startWorld(count)
  const written = await writes(world)
  const reads = count === 0 ? '-' : both(await measure(world, sized(200, 10), () => read(world.replicas[0])))
  const plain = await writes(await startWorld(count, true))
  console.log(`| ${count} | ${both(written)} | ${both(plain)} | ${written.behindMs.toFixed(0)} | ${reads} |`)
}
