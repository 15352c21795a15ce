// Compares the contents of a snapshot restored by real etcd with those of the server that created it.
import { join } from 'node:path'
import { GrpcClient } from '../../dist-test/test/support/grpc-client.js'
import { Workbench } from '../../dist-test/test/support/workbench.js'
import { findTool } from '../../scripts/tools.mjs'
import { sized } from './brief.mjs'

const LEASES = sized(100, 2)
/** A hash of a million keys takes seconds. */
const DEADLINE = { timeoutMs: 120_000 }

/** Leases with a key each, for the snapshot to hold. */
export const addLeases = async (port) => {
  const client = new GrpcClient(`127.0.0.1:${port}`)
  for (let i = 0; i < LEASES; i++) {
    const { ID } = await client.call('Lease/LeaseGrant', { TTL: String(10_000 + i) })
    await client.call('KV/Put', { key: Buffer.from(`leased/${i}`), value: Buffer.from('x'), lease: ID })
  }
  client.close()
}

const stateAt = async (endpoint, revision) => {
  const client = new GrpcClient(endpoint)
  const { hash } = await client.call('Maintenance/HashKV', { revision }, DEADLINE)
  const everything = { key: Buffer.from([0]), range_end: Buffer.from([0]), revision, count_only: true }
  const { count } = await client.call('KV/Range', everything, DEADLINE)
  const { leases } = await client.call('Lease/LeaseLeases', {})
  const { members } = await client.call('Cluster/MemberList', {})
  client.close()
  return { hash, keys: count, leases: leases.map(({ ID }) => ID).sort(), members: members.map(({ name }) => name) }
}

/** @throws Error when the two differ. */
export const compareRestored = async (port, path, revision) => {
  const workbench = new Workbench()
  try {
    const dataDir = join(workbench.directory(), 'data')
    const restore = workbench.spawn(findTool('etcdutl'), ['snapshot', 'restore', path, '--data-dir', dataDir])
    if ((await restore.exited).code !== 0) throw new Error('etcdutl refuses the snapshot')
    const etcd = await workbench.start('reference', { dataDir, flags: ['--quota-backend-bytes=8000000000'] })
    const made = await stateAt(`127.0.0.1:${port}`, revision)
    const restored = await stateAt(etcd.endpoint, revision)
    if (JSON.stringify(made) !== JSON.stringify(restored)) {
      throw new Error(`etcd has ${JSON.stringify(restored)}, the server ${JSON.stringify(made)}`)
    }
    return restored
  } finally {
    await workbench.close()
  }
}
