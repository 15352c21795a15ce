// Tells a wait for a core from a wait for a disk, by the kernel's counts of the thread's context switches. A read
// sleeps while a disk, a FUSE program or an NFS server works. A thread that loses its core, also to a CPU quota, does
// not sleep.
//
// Rejected: the count of block reads, which FUSE and NFS do not raise, and RWF_NOWAIT, which they need not support.

import { threadSwitches } from './libc.ts'

let last: ReturnType<typeof threadSwitches>

/** Implements `Clock.wasOnlyPreempted`. It needs a counted preemption, since a sandbox may count no switch at all. */
export function wasOnlyPreempted(): boolean {
  const before = last
  last = threadSwitches()
  if (before === undefined || last === undefined) return false
  return last.sleeps === before.sleeps && last.preemptions !== before.preemptions
}
