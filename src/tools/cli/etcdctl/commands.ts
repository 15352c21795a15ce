// The commands that the bundle has as one script with a code cache, since scripts start them often.

export { options, overview, version } from './about.js'
export { auth, role, user } from './auth.js'
export { downgrade, member, moveLeader } from './cluster.js'
export { elect, lock } from './concurrency.js'
export { compaction, del, get, put, txn } from './kv.js'
export { lease } from './lease.js'
export { alarm, defrag, endpoint } from './maintenance.js'
export { watch } from './watch.js'
