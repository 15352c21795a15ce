// Identifies one run of a process. The system gives a process id to another process later, but not with the same start
// time.

import { readFile } from 'node:fs/promises'

const QUERY_TIMEOUT_MS = 30_000

/**
 * Returns the start time of a process as opaque letters and digits, which stay the same for its whole life. Returns ''
 * if the system does not report it.
 */
export const processStartTime = async (pid: number, platform = process.platform): Promise<string> => {
  const text = await query(pid, platform).catch(() => '')
  return text.replace(/[^0-9A-Za-z]/g, '')
}

/**
 * Asks only systems that store the start time: others derive it from the clock, and it changes when the clock is set.
 */
const query = async (pid: number, platform: NodeJS.Platform): Promise<string> => {
  switch (platform) {
    case 'linux': {
      const stat = await readFile(`/proc/${pid}/stat`, 'latin1')
      // Field 22 of proc(5), in ticks since the boot. Field 2, the name, may contain spaces and parentheses.
      const ticks = stat.slice(stat.lastIndexOf(')') + 2).split(' ')[19]!
      return `${await readFile('/proc/sys/kernel/random/boot_id', 'latin1')}${ticks}`
    }
    case 'darwin':
      return outputOf('/bin/ps', ['-o', 'lstart=', '-p', String(pid)])
    case 'win32': {
      // Take only the seconds and their fraction, because they do not depend on the time zone.
      const script = `(Get-CimInstance Win32_Process -Filter 'ProcessId=${pid}').CreationDate.ToString('ssffffff')`
      return outputOf('powershell.exe', ['-NoProfile', '-NonInteractive', '-Command', script])
    }
    default:
      return ''
  }
}

const outputOf = async (command: string, args: readonly string[]): Promise<string> => {
  const { execFile } = await import('node:child_process')
  const options = { env: { ...process.env, TZ: 'UTC0', LC_ALL: 'C' }, timeout: QUERY_TIMEOUT_MS, windowsHide: true }
  return new Promise((resolve) => {
    execFile(command, args, options, (error, stdout) => resolve(error === null ? stdout : ''))
  })
}
