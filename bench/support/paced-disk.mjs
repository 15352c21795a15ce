// ext4 on a block device that has a chosen pace and can stall (paced-disk.c).
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { waitFor } from '../../test/support/wait.ts'

const run = (program, ...args) => execFileSync(program, args, { encoding: 'utf8' }).trim()

/** Returns the reason why this machine has no such disks, if any. */
export function cannotPace() {
  if (process.getuid?.() !== 0 || !['/dev/fuse', '/dev/loop-control'].every(existsSync))
    return 'ext4 on a paced device needs root, FUSE and loop devices'
  if (spawnSync('pkg-config', ['fuse3']).status !== 0)
    return 'libfuse 3 is missing (apt-get install gcc pkg-config libfuse3-dev)'
}

export class PacedDisk {
  #path
  #file
  #state
  #child

  /** Mounts an empty disk at `path`. It is fast until `pace` is called. */
  async open(workbench, path) {
    const directory = workbench.directory()
    const [program, file, state] = ['program', 'disk', 'state'].map((name) => join(directory, name))
    const source = fileURLToPath(new URL('paced-disk.c', import.meta.url))
    run(
      'cc',
      '-std=c23',
      '-O2',
      source,
      ...run('pkg-config', '--cflags', '--libs', 'fuse3').split(/\s+/),
      '-lm',
      '-o',
      program,
    )
    this.#path = path
    writeFileSync((this.#file = file), '')
    writeFileSync((this.#state = state), new Float64Array(6))
    // A real device does not wait for a processor.
    const command = ['--pdeathsig=KILL', 'nice', '-n-10', program, file, state]
    this.#child = spawn('setpriv', command, { stdio: 'inherit' })
    // Other listeners remove the directories.
    process.prependListener('exit', this.close)
    await waitFor('the disk', () => statSync(file).size > 0)
    const device = run('losetup', '--find', '--show', '--direct-io=on', file)
    try {
      run('mkfs.ext4', '-q', '-N', '4096', '-E', 'nodiscard,lazy_itable_init=0,lazy_journal_init=1', device)
      run('mount', device, path)
    } finally {
      // A mounted device stays until it is unmounted.
      run('losetup', '--detach', device)
    }
  }

  /** Reads are fast unless `pacesReads`, since some hosts drop the page cache by themselves. */
  pace({ iops = Infinity, megabytes = Infinity, flushMs = 0, pacesReads = false }) {
    run('sync', '--file-system', this.#path)
    const pace = Float64Array.of(1 / iops, 1e-6 / megabytes, flushMs / 1000, Number(pacesReads))
    writeFileSync(this.#state, pace, { flag: 'r+' })
  }

  /** Returns the writes that the device has served so far. */
  served() {
    const [writes, bytes] = new Float64Array(Uint8Array.from(readFileSync(this.#state)).buffer).subarray(-2)
    return { writes, bytes }
  }

  async stall(ms) {
    this.#child.kill('SIGSTOP')
    await delay(ms)
    this.#child.kill('SIGCONT')
  }

  /** Drops the synced content of all files from the page cache. */
  dropCache() {
    run('find', this.#path, '-type', 'f', '-exec', 'dd', 'if={}', 'iflag=nocache', 'count=0', 'status=none', ';')
  }

  close = () => {
    if (this.#child === undefined) return
    process.off('exit', this.close)
    this.#child.kill('SIGCONT')
    spawnSync('umount', ['--lazy', this.#path, this.#file])
    this.#child.kill('SIGKILL')
  }
}
