// Runs a command and measures its resources. Reads /proc while it runs, because the entries disappear with the process.
// Linux only.
import { readFileSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { Child } from '../../test/support/child.ts'

const SAMPLE_MS = 20
const TICKS_PER_SECOND = 100

/** Returns the user and system time of a process so far. */
export const cpuSecondsOf = (pid) => {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8')
    .replace(/^.*\) /, '')
    .split(' ')
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND
}

export const directoryBytes = (path) =>
  readdirSync(path, { recursive: true }).reduce((sum, name) => sum + statSync(join(path, name)).size, 0)

/**
 * Runs a command to its end.
 * @throws with its output when it fails
 */
export const measured = async (command, args) => {
  const startedMs = performance.now()
  const child = new Child(command, args)
  let cpuSeconds = 0
  let peakMib = 0
  const sampler = setInterval(() => {
    try {
      cpuSeconds = cpuSecondsOf(child.pid)
      const peak = /^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${child.pid}/status`, 'utf8'))
      peakMib = Math.max(peakMib, Math.round(Number(peak?.[1] ?? 0) / 1024))
    } catch {
      // The process has ended; the last figures count.
    }
  }, SAMPLE_MS)
  const { code, signal } = await child.exited
  clearInterval(sampler)
  if (code !== 0) throw new Error(`${command} ${args.join(' ')}: ${signal ?? code}: ${child.stderr}`)
  const seconds = Number(((performance.now() - startedMs) / 1000).toFixed(1))
  return { seconds, cpuSeconds: Number(cpuSeconds.toFixed(1)), peakMib, stdout: child.stdout }
}
