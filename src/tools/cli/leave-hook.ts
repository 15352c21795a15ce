// Keeps a removed member's container alive while `quorate leave` runs in it. The exit of process 1 kills all other
// processes of a container, and Kubernetes reports a killed preStop hook as FailedPreStopHook although the member has
// left.

import { readFile, readdir } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'

const POLL_MS = 100
/** Longest wait for `quorate leave`: more than the Helm chart's preStop hook may take. */
const WAIT_MS_MAX = 120_000
/** Time for the container engine to collect the command's exit code. The kubelet's SIGTERM ends it early. */
const LINGER_MS = 1_000
/** A command line of /proc: the program under any of its names, with `leave` as its first argument. */
const LEAVE = /(?:^|[/\0])(?:quorate|etcd)(?:\.js)?\0leave\0/

/** As PID 1, waits until no `quorate leave` runs in the container. Otherwise resolves at once. Never rejects. */
export const waitForLeaveCommand = async (): Promise<void> => {
  if (process.pid !== 1 || !(await isLeaveRunning())) return
  const endMs = performance.now() + WAIT_MS_MAX
  while (performance.now() < endMs && (await isLeaveRunning())) await delay(POLL_MS)
  await delay(LINGER_MS)
}

const isLeaveRunning = async (): Promise<boolean> => {
  for (const name of await readdir('/proc').catch(() => [])) {
    // A process may exit between the two reads.
    if (/^\d+$/.test(name) && LEAVE.test(await readFile(`/proc/${name}/cmdline`, 'latin1').catch(() => ''))) return true
  }
  return false
}
