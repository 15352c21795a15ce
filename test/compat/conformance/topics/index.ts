// All topics.
import type { Topic } from '../step.js'
import { authTopics } from './auth.js'
import { coordinationTopics } from './coordination.js'
import { kvTopics } from './kv.js'
import { leaseTopics } from './lease.js'
import { maintenanceTopics } from './maintenance.js'
import { txnTopics } from './txn.js'
import { watchTopics } from './watch.js'

export const topics: readonly Topic[] = [
  ...kvTopics,
  ...txnTopics,
  ...watchTopics,
  ...leaseTopics,
  ...maintenanceTopics,
  ...coordinationTopics,
  ...authTopics,
]
