// Work that makes garbage without asking the ledger must reach the collector of the process through the server's wiring.
//
// Runs: quick, computing
import t from 'tap'
import { etcdserverpb as pb } from '#src/proto/index.ts'
import { bytes, make } from '#support/api/grpc.ts'
import { planTextFile, proposeAsMember } from '#support/member.ts'
import { SimCluster } from './cluster.ts'

t.test("a client's snapshot bounds the garbage of the process for each large value", async (t) => {
  const cluster = new SimCluster({ parts: { planDatabaseFile: planTextFile } })
  await cluster.boot('a')
  const { member, memory } = cluster.leader!
  const put = make(pb.PutRequest, { key: bytes('k'), value: Buffer.alloc(1_000_000) })
  for (let i = 0; i < 10; i++) await cluster.drive(proposeAsMember(member, make(pb.InternalRaftRequest, { put })))
  let bounds = 0
  Object.assign(memory.process, { boundGarbage: () => bounds++ })
  const read = async (): Promise<number> => {
    let sizeBytes = 0
    for await (const { blob } of member.snapshot(new AbortController().signal)) sizeBytes += blob.length
    return sizeBytes
  }
  t.ok((await cluster.drive(read())) > 10_000_000)
  t.ok(bounds >= 10, `${bounds} times`)
})

t.test('a follower bounds the garbage of the process for the writes that it applies', async (t) => {
  const cluster = new SimCluster()
  await cluster.boot('a', 'b', 'c')
  const { member } = cluster.leader!
  const follower = [...cluster.nodes.values()].find((node) => node !== cluster.leader)!
  let bounds = 0
  Object.assign(follower.memory.process, { boundGarbage: () => bounds++ })
  const boundsFor = async (valueBytes: number): Promise<number> => {
    bounds = 0
    const put = make(pb.PutRequest, { key: bytes('k'), value: Buffer.alloc(valueBytes) })
    for (let i = 0; i < 50; i++) await cluster.drive(proposeAsMember(member, make(pb.InternalRaftRequest, { put })))
    return bounds
  }
  t.equal(await boundsFor(100), 0, 'small writes do not pay for it')
  t.ok((await boundsFor(70_000)) >= 45, 'each large write')
  const some = await boundsFor(7000)
  t.ok(some >= 4 && some <= 10, `${some} times, since sizes add up`)
})
