import { SERVER_VERSION, type ServerConfig, isGateOn } from './config/index.ts'
import type { MemberOptions } from '../member/index.ts'
import { GRPC_OVERHEAD_BYTES } from './memory/memory-budget.ts'
import { type ClientMemoryEnvironment, clientMemoryCheck, waitingRoomFor } from './client-room.ts'

/** Size of applied changes at which the store is committed early, which bounds the memory that they take. */
const BATCH_BYTES = 8 * 1024 * 1024
/** WAL bytes between two Raft snapshots, at most. It roughly bounds what a restart has to read. */
const SNAPSHOT_BYTES = 128 * 1024 * 1024

/**
 * Bytes per second of small read responses that are sent even while memory for responses is used up. Each connection
 * still limits its unread bytes.
 */
const PASSING_BYTES = 2 * 1024 * 1024

/**
 * Derives the member's options. `fileBytes` is the size of a value file, which one commit should not exceed by much.
 */
export function memberOptions(config: ServerConfig, env: ClientMemoryEnvironment, fileBytes = Infinity): MemberOptions {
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
      // A restart loads the entries since the last Raft snapshot, so they must fit into the memory share `snapshots`.
      get everyBytes() {
        return Math.min(SNAPSHOT_BYTES, shares.snapshots / 2)
      },
      catchUpEntries: config.snapshotCatchUpEntries,
    },
    memory: {
      proposalBytes: shares.proposals,
      logBytes: shares.raft_log,
      allowedLogBytes: () => accounts.raft_log.bytesMax,
      // This is called for each applied batch. Skip `spareSnapshotBytes`, which measures the key index, for a small
      // log.
      spareLogBytes: (logBytes) => shares.raft_log + (logBytes <= shares.raft_log ? 0 : budget.spareSnapshotBytes),
    },
    boundGarbage: budget.boundGarbage,
    largeReadBytes: shares.large_reads,
    // Waiting writes use the account `partial_requests`, but must leave its share to requests that are still arriving.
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
          return accounts.watch_backlogs.options.floorBytes
        },
        outputBytesMax: () => accounts.watch_backlogs.bytesMax,
        hasRoomFor: clientMemoryCheck(env, 'watchers'),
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
