// The guards of admission.ts for the quota and the disk. The server adds those for memory and prefix limits.

import type { AlarmSet } from '../core/apply/index.ts'
import { etcdserverpb } from '../proto/index.ts'
import type { AdmissionGuards, Throttle } from './admission.ts'

const NO_SPACE =
  'the alarm NOSPACE is active; ' +
  'delete keys, compact and defragment, or give the members more space; then disarm the alarm'

export interface StorageGuardParts {
  readonly alarms: Pick<AlarmSet, 'has'>
  readonly throttle: Throttle
  readonly space: (Throttle & { readonly isShort: boolean }) | undefined
}

export const storageGuards = ({ alarms, throttle, space }: StorageGuardParts): AdmissionGuards => ({
  quota: { refusal: () => (alarms.has(etcdserverpb.AlarmType.NOSPACE) ? NO_SPACE : undefined) },
  compaction: { throttle },
  disk: space && { throttle: space, isShort: () => space.isShort },
})
