// Runs the server for the program that has started this process (src/server/supervisor/member-process.ts).

import { once } from 'node:events'
import {
  FINAL_CODES,
  type MemberSetup,
  RESTART_CODE,
  STOP_MS,
  type Standing,
} from '../../server/supervisor/messages.ts'
import type { OnStop } from './serve.ts'
import { ignoreSignals } from './signals.ts'

/**
 * Ctrl-C, systemd and `kill` of a process group send these to the program and its member together. The program still
 * needs the member then, to resign and to release its locks.
 */
const LEFT_TO_PARENT = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGBREAK'] as const

/** Resolves when the server runs. The process ends once the parent has closed the channel, or has died. */
export async function serveParent(): Promise<void> {
  if (process.send === undefined) throw new Error('only startMember starts this file')
  for (const signal of LEFT_TO_PARENT) process.on(signal, () => undefined)
  ignoreSignals()
  /** Stops the member. Until the server starts, there is nothing to close, so it just exits. */
  let stop = (): void => process.exit(0)
  process.on('disconnect', () => {
    // If the stop takes too long, use SIGKILL. `process.exit` would wait for threads that a hanging disk blocks.
    setTimeout(() => process.kill(process.pid, 'SIGKILL'), STOP_MS)
    stop()
  })
  // The parent may have died while this process was loading.
  if (!process.connected) stop()
  const [setup] = (await once(process, 'message')) as [MemberSetup]
  const { claimDirectory, serve } = await import('./serve.ts')
  const claim = await claimDirectory(setup, tell)
  if ('exitCode' in claim) process.exit(claim.exitCode)
  // A successful exit that the parent did not ask for means that the member was removed. The other workers must find
  // that recorded when they get the lock.
  process.on('exit', (code) => {
    if (code !== 0 || !process.connected) return
    process.exitCode = FINAL_CODES.removed
    claim.recordRemoval()
  })
  const onStop: OnStop = (logger, shutdown) => {
    stop = () => {
      logger.info('the program has ended or closed its member; shutting down')
      void shutdown().finally(() => process.exit(0))
    }
  }
  await serve(claim.flags, onStop, RESTART_CODE)
  tell({ differences: [], port: claim.port })
}

function tell(standing: Standing): void {
  if (process.connected) process.send?.(standing, () => undefined)
}
