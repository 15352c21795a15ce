// All topics.
import type { Topic } from '../step.ts'
import { authTopics } from './auth.ts'
import { coordinationTopics } from './coordination.ts'
import { kvTopics } from './kv.ts'
import { leaseTopics } from './lease.ts'
import { maintenanceTopics } from './maintenance.ts'
import { txnTopics } from './txn.ts'
import { watchTopics } from './watch.ts'

export const topics: readonly Topic[] = [
  ...kvTopics,
  ...txnTopics,
  ...watchTopics,
  ...leaseTopics,
  ...maintenanceTopics,
  ...coordinationTopics,
  ...authTopics,
]
