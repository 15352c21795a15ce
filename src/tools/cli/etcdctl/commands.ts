// The commands that the bundle has as one script with a code cache, since scripts start them often.

export { options, overview, version } from './about.ts'
export { auth, role, user } from './auth.ts'
export { downgrade, member, moveLeader } from './cluster.ts'
export { elect, lock } from './concurrency.ts'
export { compaction, del, get, put, txn } from './kv.ts'
export { lease } from './lease.ts'
export { alarm, defrag, endpoint } from './maintenance.ts'
export { watch } from './watch.ts'
