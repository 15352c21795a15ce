// Connects the memory budget with the parts of a running member.

import { MEMORY_BYTES_MIN } from '../config/index.js'
import type { Guard, Member } from '../../member/index.js'
import type { GrpcServer, RaftNetwork } from '../../net/index.js'
import { LentMemory } from '../memory/client-memory.js'
import type { ServerEnvironment } from '../environment.js'
import type { LateGateway } from './gateway.js'
import { INDEX_CHECK_MS, IndexLimit } from '../memory/index-limit.js'
import { type MemoryBudget, mib } from '../memory/memory-budget.js'
import type { Resources } from '../resources.js'
import type { StoreMemory } from '../memory/store-memory.js'

export function reportBudget({ memory, logger }: ServerEnvironment): void {
  const { limitBytes, source, indexMax, process } = memory
  const fields = { limit: mib(limitBytes), source, 'key-index-limit': mib(indexMax.bytes) }
  logger.info('memory budget', fields)
  if (limitBytes < MEMORY_BYTES_MIN)
    logger.warn('the member has less memory than it needs under load', { ...fields, needed: mib(MEMORY_BYTES_MIN) })
  if (limitBytes > process.availableBytes) {
    const available = mib(process.availableBytes)
    logger.warn(`--quorate-memory-limit exceeds the memory of the ${process.source}`, { ...fields, available })
  }
}

/** Returns the guard of clients' writes against the size of the key index. */
export function limitIndex(
  { memory, clock, logger, metrics }: ServerEnvironment,
  indexes: StoreMemory,
  resources: Resources,
): Guard {
  const lent = new LentMemory(memory)
  const limit = new IndexLimit({
    bytesMax: () => lent.indexMax,
    size: () => indexes.size(),
    isLive: (key) => indexes.isLive(key),
    logger,
    metrics,
  })
  const help = 'Writes that were refused because the key index is at its memory limit.'
  metrics.counterFrom('quorate_memory_refused_writes_total', help, () => limit.refused)
  limit.check()
  const timer = clock.every(INDEX_CHECK_MS, () => limit.check())
  resources.defer(() => timer.cancel())
  return { check: limit.admit, refusal: () => limit.refusal?.message, isShort: () => limit.isShort }
}

export function meterMember(budget: MemoryBudget, member: Member, network: RaftNetwork): void {
  const { store } = member.state
  const logMax = budget.shares.raft_log
  budget.meter('unflushed', () => store.pendingBytes + store.writingBytes)
  budget.meter('page_lists', () => store.aheadBytes)
  budget.meter('large_reads', () => member.largeReads.heldBytes)
  budget.meter('watch_backlogs', () => member.watches.hub.backlogBytes)
  budget.meter('watchers', () => member.watches.hub.watcherBytes)
  budget.meter('proposals', () => member.proposalBytes)
  budget.meter('raft_log', () => Math.min(member.logBytes, logMax))
  budget.meter('snapshots', () => Math.max(0, member.logBytes - logMax))
  budget.meter('peer_queues', () => network.queuedBytes ?? 0)
}

export function meterClients(budget: MemoryBudget, grpc: GrpcServer, gateway: LateGateway | undefined): void {
  budget.meter('connections', () => grpc.connectionBytes)
  budget.meter('send_queues', () => grpc.queuedBytes + (gateway?.gatheredBytes ?? 0))
  budget.meter('partial_requests', () => grpc.partialBytes + (gateway?.partialBytes ?? 0))
}
