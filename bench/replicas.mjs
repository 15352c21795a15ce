// Cost of read replicas for a client that writes one key after the other. Uses the simulated network of
// test/sim/replica-world.ts. Times are simulated, so every machine prints the same:
//
//   npm run bench -- replicas [--counts 0,1,5,20]
import { measure, put, read, startWorld } from '../test/sim/replica-world.ts'
import { sized } from './support/brief.mjs'
import { readOptions } from './support/options.mjs'
import { compare } from './support/rounds.mjs'

const WRITES = sized(1000, 10)
const options = readOptions({ counts: sized('0,1,5,20', '1') })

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

async function run(_, count) {
  const both = ({ ms, messages }) => [ms, messages]
  const world = await startWorld(Number(count))
  const written = await writes(world)
  const [replica] = world.replicas
  return {
    'write, ms / messages': both(written),
    'the same with plain learners': both(await writes(await startWorld(Number(count), true))),
    'longest delay of an event, ms': written.behindMs,
    'linearizable read, ms / messages': replica && both(await measure(world, sized(200, 10), () => read(replica))),
  }
}

await compare({ ...options, contenders: options.counts.split(','), setups: [{ title: 'Replicas' }], measure: run })
