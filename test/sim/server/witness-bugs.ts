// Planted bugs in the code around the witness's rules: its disk, its start and its requests (pairs.test.ts).

import { PublishedVoters } from '#src/member/cluster/published-voters.ts'
import { decodeRecord } from '#src/member/witness/record.ts'
import { WitnessRequests } from '#src/member/witness/requests.ts'
import { Wal } from '#src/storage/wal/wal.ts'
import { Bucket } from './bucket.ts'
import { patch } from './patch.ts'

export const WITNESS_BUGS = {
  'the ticket is not erased on disk': () =>
    patch(WitnessRequests.prototype, 'eraseTicket', () => async () => undefined),
  'one of two voters keeps its ID without its disk': () => patch(PublishedVoters.prototype, 'has', () => () => false),
  'forcing leaves the record': () =>
    patch(
      Bucket.prototype,
      'storeOf',
      (storeOf) =>
        function (this: Bucket, ...args) {
          const store = storeOf.apply(this, args)
          // Forcing replaces the record with a new one, and the only voter does so again once it leads.
          const swap: typeof store.swap = async (name, tag, bytes, signal) =>
            (tag !== undefined && decodeRecord(bytes)?.holder === 'new') || store.swap(name, tag, bytes, signal)
          return { ...store, swap }
        },
    ),
  'every swap counts as done': () =>
    patch(
      WitnessRequests.prototype,
      'run',
      (run) =>
        async function (this: WitnessRequests, request) {
          const response = await run.call(this, request)
          return request.kind === 'swap' ? 'done' : response
        },
    ),
  'the commit index is not synced before the ticket': () =>
    patch(
      Wal.prototype,
      'append',
      (append) =>
        function (this: Wal, hardState, entries, mustSync) {
          return append.call(this, hardState, entries, mustSync && (hardState !== undefined || entries.length > 0))
        },
    ),
}
