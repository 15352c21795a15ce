// Remedies for a full store or disk.

import { dirname } from 'node:path/posix'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { KV, MAINTENANCE } from '../client.ts'
import { DATA_DIR } from '../disks.ts'
import { execute, prefix, remove } from '../kv.ts'
import { keyValueOf } from '../ledger.ts'
import type { Machine } from '../machine.ts'
import type { Operator } from '../operator.ts'
import { revoke } from '../workloads.ts'

/** Deletes what the error allows to delete, and enlarges the disks if there is nothing. */
export async function enlargeDisks({ world }: Operator, machine: Machine): Promise<void> {
  const { disks } = machine
  machine.refusedSnapshots = 0
  let hasDeleted = false
  for (const directory of [`${DATA_DIR}/member`, machine.logDir, dirname(machine.logDir)]) {
    for (const name of await disks.of(directory).list(directory)) {
      if (!/\.(?:broken|damaged)$/.test(name)) continue
      await disks.of(directory).removeTree(`${directory}/${name}`)
      hasDeleted = true
    }
  }
  if (hasDeleted) return world.count('runbook: delete old data')
  world.note('operator', `enlarges the disks of ${machine.name}`)
  machine.lacksSpace = false
  for (const disk of disks.all) disk.capacityBytes *= 2
}

/** docs/operating/space.md, "Out of space". */
export async function freeSpace(op: Operator): Promise<void> {
  const { world } = op
  world.note('operator', 'frees space')
  world.count('runbook: free space')
  op.treated = op.anyVoter
  for (let i = 0; i < 6; i++)
    await execute(world, op.world.admin, op.anyVoter, { steps: [remove({ key: `k/one/${i}` })] })
  for (const lease of world.bulkLeases) await revoke(world, op.world.admin, op.anyVoter, lease)
  // The most keys go last, so that the compaction is at the revision of their tombstones.
  for (const keys of ['k/many/', 'bulk/']) await deleteSome(op, keys)
  const revision = await op.recorded(op.anyVoter)
  if (revision === undefined) return
  world.compacted = Math.max(world.compacted, revision)
  await op.ask(KV.compact, messageOf(etcdserverpb.CompactionRequest, { revision, physical: true }))
  for (const machine of world.machines)
    await op.world.admin.call(machine, MAINTENANCE.defragment, new etcdserverpb.DefragmentRequest())
  await op.disarm()
}

/** Deletes all keys of a prefix, or as many as the refusal names. */
async function deleteSome(op: Operator, key: string): Promise<void> {
  const [world, to] = [op.world, op.anyVoter]
  const outcome = await execute(world, op.world.admin, to, { steps: [remove(prefix(key))] })
  const advised = typeof outcome === 'string' ? /delete at most (\d+) keys/.exec(outcome) : null
  if (advised === null) return
  const range = { key: Buffer.from(key), rangeEnd: Buffer.from(prefix(key).end!), limit: Number(advised[1]) + 1 }
  const page = await op.world.admin.call(to, KV.range, messageOf(etcdserverpb.RangeRequest, range))
  const last = typeof page === 'string' ? undefined : page.kvs.at(-1)
  if (last !== undefined)
    await execute(world, op.world.admin, to, { steps: [remove({ key, end: keyValueOf(last).key })] })
}
