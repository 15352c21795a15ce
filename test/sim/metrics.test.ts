// Each event of a cluster's life moves its metrics. Most metrics exist from the start, so only a value other than 0
// shows that something feeds them.
//
// Runs: computing
import assert from 'node:assert/strict'
import { hexId, leaseId } from '#src/base/index.ts'
import { etcdserverpb as pb, messageOf } from '#src/proto/index.ts'
import { SERVER_VERSION } from '#src/server/config/index.ts'
import { metricIn } from '#support/metrics.ts'
import { AUTH, CLUSTER, KV, LEASE, MAINTENANCE, rpcsOf } from './server/client.ts'
import type { Machine } from './server/machine.ts'
import { patch } from './server/patch.ts'
import { type Stage, playAll, putOf } from './server/stage.ts'

/** For each series its value, or the lowest and the highest that it may have. */
type Expected = Readonly<Record<string, number | readonly [number, number]>>

const SOME = [1, Infinity] as const
const LATE_ELECTION = '--election-timeout=5000'
const QUOTA_BYTES = 20_000_000
const VALUE = Buffer.alloc(50_000, 'v')
const WATCH = rpcsOf(pb.WatchService)
const rangeOf = (key: string): pb.RangeRequest => messageOf(pb.RangeRequest, { key: Buffer.from(key) })

/** `before` is an earlier text of the metrics, whose values are subtracted. */
function shows({ name, metrics }: Machine, expected: Expected, before = ''): void {
  const wrong = Object.entries(expected).flatMap(([series, wanted]) => {
    const [least, most] = typeof wanted === 'number' ? [wanted, wanted] : wanted
    const value = metricIn(metrics, series) - (metricIn(before, series) || 0)
    return value >= least && value <= most ? [] : [`${series} is ${value}, not ${String(wanted)}`]
  })
  assert(wrong.length === 0, `${name}: ${wrong.join('; ')}`)
}

async function grows(machine: Machine, expected: Expected, during: () => Promise<unknown>): Promise<void> {
  const before = machine.metrics
  await during()
  shows(machine, expected, before)
}

async function keys(stage: Stage, machine: Machine): Promise<void> {
  const twice = [2 * VALUE.length, 3 * VALUE.length] as const
  const put = '{grpc_method="Put"}'
  const puts = {
    etcd_debugging_mvcc_keys_total: 1,
    etcd_server_proposals_committed_total: 2,
    etcd_server_proposals_applied_total: 2,
    etcd_disk_wal_fsync_duration_seconds_count: SOME,
    etcd_disk_wal_write_bytes_total: twice,
    etcd_disk_backend_commit_duration_seconds_count: SOME,
    etcd_mvcc_db_total_size_in_bytes: twice,
    etcd_mvcc_db_total_size_in_use_in_bytes: twice,
    etcd_network_client_grpc_received_bytes_total: twice,
    [`grpc_server_started_total${put}`]: 2,
    [`grpc_server_msg_received_total${put}`]: 2,
    [`grpc_server_msg_sent_total${put}`]: 2,
    [`grpc_server_handled_total${put}`]: 2,
    [`grpc_server_handling_seconds_count${put}`]: 2,
  }
  await grows(machine, puts, async () => {
    for (let i = 0; i < 2; i++) await stage.call(machine, KV.put, putOf('a', VALUE))
    await stage.client.sleep(3000)
  })
  const read = {
    'etcd_server_range_duration_seconds_count{success="true"}': 1,
    etcd_network_client_grpc_sent_bytes_total: [VALUE.length, VALUE.length + 100],
  } as const
  await grows(machine, read, () => stage.call(machine, KV.range, rangeOf('a')))
  await stage.call(machine, KV.compact, messageOf(pb.CompactionRequest, { revision: 3, physical: true }))
  shows(machine, {
    etcd_debugging_mvcc_compact_revision: 3,
    etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds_count: SOME,
  })
  await grows(machine, { etcd_debugging_auth_revision: 1 }, () =>
    stage.call(machine, AUTH.roleAdd, messageOf(pb.AuthRoleAddRequest, { name: 'r' })),
  )
}

async function leases(stage: Stage, machine: Machine): Promise<void> {
  const grant = (ttl: number) => stage.call(machine, LEASE.leaseGrant, messageOf(pb.LeaseGrantRequest, { ttl }))
  const [{ id }] = [await grant(600), await grant(3), await grant(500)]
  await stage.call(machine, LEASE.leaseKeepAlive, messageOf(pb.LeaseKeepAliveRequest, { id }))
  shows(machine, {
    quorate_leases: 3,
    etcd_debugging_lease_granted_total: 3,
    etcd_debugging_lease_ttl_total_sum: 1103,
    etcd_debugging_lease_renewed_total: 1,
  })
  await stage.call(machine, LEASE.leaseRevoke, messageOf(pb.LeaseRevokeRequest, { id }))
  await stage.client.sleep(5000)
  shows(machine, {
    quorate_leases: 1,
    etcd_debugging_lease_revoked_total: 2,
    etcd_debugging_server_lease_expired_total: 1,
  })
}

async function maintenance(stage: Stage, machine: Machine): Promise<void> {
  await grows(machine, { etcd_mvcc_hash_duration_seconds_count: 1 }, () =>
    stage.call(machine, MAINTENANCE.hash, new pb.HashRequest()),
  )
  await grows(machine, { etcd_mvcc_hash_rev_duration_seconds_count: 1 }, () =>
    stage.call(machine, MAINTENANCE.hashKv, new pb.HashKVRequest()),
  )
  await grows(machine, { etcd_disk_backend_snapshot_duration_seconds_count: 1 }, async () => {
    await stage.client.stream(machine, MAINTENANCE.snapshot, new pb.SnapshotRequest(), {}, () => true)
    await stage.client.sleep(100)
  })
  const endStall = machine.disks.stall()
  const calls = [
    stage.call(machine, KV.put, putOf('b')),
    stage.call(machine, MAINTENANCE.defragment, new pb.DefragmentRequest()),
  ]
  await stage.client.sleep(2000)
  shows(machine, {
    etcd_disk_defrag_inflight: 1,
    etcd_server_proposals_pending: 1,
    quorate_disk_oldest_write_seconds: [1.5, 2.5],
  })
  endStall()
  await Promise.all(calls)
  shows(machine, { etcd_disk_defrag_inflight: 0, etcd_disk_backend_defrag_duration_seconds_count: 1 })
}

async function space(stage: Stage, machine: Machine): Promise<void> {
  // The files are measured every five seconds.
  await stage.client.sleep(10_000)
  const { freeBytes, usedBytes } = machine.disks.data
  const about = (bytes: number) => [bytes - 10_000, bytes + 10_000] as const
  shows(machine, {
    quorate_disk_used_bytes: about(usedBytes),
    'quorate_disk_free_bytes{directory="data"}': about(freeBytes),
    quorate_disk_room_bytes: [1, freeBytes],
  })
}

async function watchers(stage: Stage, machine: Machine): Promise<void> {
  const createRequest = messageOf(pb.WatchCreateRequest, { key: Buffer.from('w') })
  const options = { stallMs: 60_000, patienceMs: 60_000 }
  void stage
    .newClient('deaf')
    .stream(machine, WATCH.watch, messageOf(pb.WatchRequest, { createRequest }), options, () => true)
  await stage.client.sleep(100)
  shows(machine, { etcd_debugging_mvcc_watch_stream_total: 1, etcd_debugging_mvcc_slow_watcher_total: 0 })
  for (let i = 0; i < 6; i++) await stage.call(machine, KV.put, putOf('w', Buffer.alloc(1_000_000)))
  shows(machine, { etcd_debugging_mvcc_slow_watcher_total: 1 })
}

/** Adds the third member. */
async function learner(stage: Stage, leader: Machine): Promise<void> {
  const machine = stage.newMachine()
  const request = messageOf(pb.MemberAddRequest, { peerUrls: [machine.peerUrl], isLearner: true })
  const { id } = (await stage.retry(leader, CLUSTER.memberAdd, request)).member!
  const promotion = messageOf(pb.MemberPromoteRequest, { id })
  await stage.client.call(leader, CLUSTER.memberPromote, promotion)
  shows(leader, { etcd_server_learner_promote_failures: 1 })
  await stage.serve(machine, [...stage.flags('existing'), LATE_ELECTION])
  shows(machine, { etcd_server_is_learner: 1 })
  await stage.retry(leader, CLUSTER.memberPromote, promotion)
  await stage.client.sleep(500)
  shows(leader, { etcd_server_learner_promote_successes: 1 })
  shows(machine, { etcd_server_is_learner: 0 })
}

function peers(leader: Machine, follower: Machine): void {
  const { id } = follower.member!
  shows(leader, {
    etcd_server_is_leader: 1,
    etcd_network_known_peers: 3,
    [`quorate_raft_match_index{To="${hexId(id)}"}`]: leader.member!.committedIndex,
  })
  shows(follower, { etcd_server_is_leader: 0, etcd_server_has_leader: 1, etcd_server_leader_changes_seen_total: 1 })
  // No etcd runs in the simulator, so the follower passes for one during one scrape.
  const restore = patch(leader.member!.cluster.etcdMembers, 'ids', () => () => [id])
  shows(leader, { [`quorate_etcd_members{Remote="${hexId(id)}"}`]: 1 })
  restore()
  shows(leader, { [`quorate_etcd_members{Remote="${hexId(id)}"}`]: 0 })
}

/** The pause is shorter than an election timeout, and long enough for more batches of calls than may be under way. */
async function pausedLeader(stage: Stage, leader: Machine, follower: Machine): Promise<void> {
  const { clock } = leader.process!
  const calls = []
  clock.hang()
  for (let id = 1n; id <= 70n; id++) {
    calls.push(stage.call(follower, LEASE.leaseTimeToLive, messageOf(pb.LeaseTimeToLiveRequest, { id: leaseId(id) })))
    await stage.client.sleep(25)
  }
  clock.resume()
  await Promise.all(calls)
  await stage.client.sleep(200)
  shows(follower, { quorate_lease_calls_delayed_total: SOME })
  shows(leader, { etcd_server_heartbeat_send_failures_total: 2 })
}

async function lostQuorum(stage: Stage, leader: Machine): Promise<void> {
  for (const machine of stage.world.machines) if (machine !== leader) machine.kill()
  const failures = {
    etcd_server_proposals_failed_total: 1,
    etcd_server_slow_read_indexes_total: SOME,
    etcd_server_read_indexes_failed_total: 1,
    etcd_server_has_leader: -1,
  }
  const patient = { patienceMs: 60_000 }
  await grows(leader, failures, () =>
    Promise.all([
      stage.client.call(leader, KV.put, putOf('a'), patient),
      stage.client.call(leader, KV.range, rangeOf('a'), patient),
    ]),
  )
  const client = Object.assign(stage.newClient('go'), { isGo: true })
  await grows(leader, { quorate_redirected_calls_total: 1 }, () => client.call(leader, KV.put, putOf('a')))
}

await playAll(
  {
    'the metrics of one member follow its requests': async (stage) => {
      const flags = [
        '--metrics=extensive',
        '--quorate-encryption-keys=/etc/keys',
        `--quota-backend-bytes=${QUOTA_BYTES}`,
      ]
      const [machine] = (await stage.bootstrapOnce(1, 'new', ...flags)) as [Machine]
      await stage.client.sleep(1000)
      shows(machine, {
        [`etcd_server_id{server_id="${hexId(machine.member!.id)}"}`]: 1,
        [`etcd_server_version{server_version="${SERVER_VERSION}"}`]: 1,
        [`etcd_server_go_version{server_go_version="node ${process.version}"}`]: 1,
        etcd_server_quota_backend_bytes: QUOTA_BYTES,
        quorate_encryption_data_keys: 1,
      })
      for (const scene of [keys, leases, maintenance, space, watchers]) await scene(stage, machine)
    },

    'the metrics of a cluster follow its members and their faults': async (stage) => {
      const pair = await stage.bootstrapOnce(2, 'new', LATE_ELECTION)
      const leader = stage.world.leader!
      const follower = pair.find((machine) => machine !== leader)!
      await learner(stage, leader)
      peers(leader, follower)
      await pausedLeader(stage, leader, follower)
      await lostQuorum(stage, leader)
    },
  },
  '--quorate-fast-failover=false',
  '--quorate-redirect-clients=true',
)
