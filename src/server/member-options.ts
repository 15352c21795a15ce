import { SERVER_VERSION, type ServerConfig, isGateOn } from './config/index.js'
import type { MemberOptions } from '../member/index.js'
import { GRPC_OVERHEAD_BYTES } from './memory/memory-budget.js'
import { type RoomEnvironment, roomCheck, waitingRoomFor } from './client-room.js'

/** Size at which a batch is written early, which bounds the memory of waiting changes. */
const BATCH_BYTES = 8 * 1024 * 1024
/** Approximate limit of the log bytes that a restart has to read. */
const SNAPSHOT_BYTES = 128 * 1024 * 1024

/** Small responses in a second that do not wait for memory. Their connections still bound what stays unread. */
const PASSING_BYTES = 2 * 1024 * 1024

/** `fileBytes`: size of the store's files, which a batch should not exceed by much. */
export function memberOptions(config: ServerConfig, env: RoomEnvironment, fileBytes = Infinity): MemberOptions {
  const { flags } = config
  const budget = env.memory
  const { shares, accounts } = budget
  return {
    name: config.name,
    clientUrls: config.advertiseClientUrls.map((url) => url.text),
    heartbeatMs: config.heartbeatMs,
    electionTicks: config.electionTicks,
    preVote: flags['pre-vote'],
    failsOverFast: config.failsOverFast,
    leaderPriority: flags['quorate-leader-priority'],
    initialTickAdvance: flags['initial-election-tick-advance'],
    requestTimeoutMs: config.requestTimeoutMs,
    maxRequestBytes: config.maxRequestBytes,
    quotaBytes: config.quotaBytes ?? Infinity,
    quotaConfiguredBytes: config.quotaConfiguredBytes,
    commit: {
      intervalMs: config.backendBatchIntervalMs,
      operationsMax: config.backendBatchLimit,
      get bytesMax() {
        return Math.min(BATCH_BYTES, shares.unflushed / 4, fileBytes / 4)
      },
      get unflushedBytesMax() {
        return shares.unflushed
      },
      allowance: accounts.unflushed,
    },
    snapshot: {
      everyEntries: config.snapshotCount,
      // A start holds these entries in the share of snapshots.
      get everyBytes() {
        return Math.min(SNAPSHOT_BYTES, shares.snapshots / 2)
      },
      catchUpEntries: config.snapshotCatchUpEntries,
    },
    memory: {
      proposalBytes: shares.proposals,
      logBytes: shares.raft_log,
      allowedLogBytes: () => accounts.raft_log.bytesMax,
      // Each applied batch asks, so a small log does not measure the key index.
      unlentLogBytes: (logBytes) => shares.raft_log + (logBytes <= shares.raft_log ? 0 : budget.unlentSnapshotBytes),
    },
    largeReadBytes: shares.large_reads,
    // Requests that are still arriving keep their share of the account.
    proposalOverflow: { fits: (addedBytes) => accounts.partial_requests.fits(addedBytes + shares.partial_requests) },
    largeReadAllowance: {
      whole: accounts.send_queues,
      passingBytes: PASSING_BYTES,
      fits: (bytes) => accounts.large_reads.fits(bytes),
      waitingRoom: waitingRoomFor(env, 'reads'),
    },
    segmentsMax: flags['max-wals'],
    snapshotsMax: flags['max-snapshots'],
    autoDisarm: flags['quorate-auto-disarm'],
    autoCompaction: autoCompaction(config),
    serverVersion: SERVER_VERSION,
    strictReconfigCheck: flags['strict-reconfig-check'],
    removeAfterMs: flags['quorate-remove-after'],
    readReplica: config.readReplica,
    corruption: {
      initialCheck: isGateOn(config.gates, 'InitialCorruptCheck'),
      periodMs: flags['corrupt-check-time'],
      compactHashMs: isGateOn(config.gates, 'CompactHashCheck') ? flags['compact-hash-check-time'] : 0,
      compactHashBesideEtcd: flags['feature-gates'].get('CompactHashCheck') === true,
    },
    downgradeCheckMs: flags['downgrade-check-time'],
    watch: {
      fragmentBytes: config.maxRequestBytes + GRPC_OVERHEAD_BYTES,
      backlogBytes: shares.watch_backlogs,
      progressIntervalMs: config.watchProgressNotifyMs,
      memory: {
        get outputFloorBytes() {
          return accounts.watch_backlogs.terms.floorBytes
        },
        outputBytesMax: () => accounts.watch_backlogs.bytesMax,
        hasRoomFor: roomCheck(env, 'watchers'),
      },
    },
  }
}

function autoCompaction({ compaction }: ServerConfig): MemberOptions['autoCompaction'] {
  switch (compaction.mode) {
    case 'off':
      return undefined
    case 'periodic':
      return { mode: 'periodic', retention: compaction.periodMs }
    case 'revision':
      return { mode: 'revision', retention: compaction.revisions }
  }
}
