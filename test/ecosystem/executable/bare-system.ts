// A root file system with only one archive, the libraries that the manual names, and /proc. It is read-only and has no
// Node.js, shell, /tmp, /dev or /etc. Programs run there without variables, as a user without a name or a home.
import { copyFileSync, mkdirSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { CommandResult } from '../../support/etcdctl.ts'
import { mustFindTool } from '../../support/repository.ts'
import type { Workbench } from '../../support/workbench.ts'
import { type Architecture, ownArchitecture, unpack } from './archives.ts'

const MACHINES = {
  x64: { name: 'x86_64', linker: '/lib64/ld-linux-x86-64.so.2' },
  arm64: { name: 'aarch64', linker: '/lib/ld-linux-aarch64.so.1' },
} as const
const GLIBC = ['libc.so.6', 'libdl.so.2', 'libm.so.6', 'libpthread.so.0', 'librt.so.1']
export const LIBRARIES = [...GLIBC, 'libgcc_s.so.1', 'libstdc++.so.6']

/** Runs in new namespaces. `$0` is the root; `$1` and `$2` are lists of writable and of read-only directories. */
const SETUP = `set -e
mount --bind "$0" "$0"
for path in $1 $2; do mount --bind "$path" "$0$path"; done
for path in $1; do mount -o remount,bind,noexec "$0$path"; done
for path in '' $2; do mount -o remount,bind,ro "$0$path"; done
[ -z "$3" ] || mount --rbind /proc "$0/proc"
shift 3
exec env -i "$@"`

export interface Mounts {
  /** Directories of this machine that are writable at the same path, but not executable. */
  readonly writable?: readonly string[]
  readonly readOnly?: readonly string[]
  readonly withoutProc?: boolean
  readonly env?: Readonly<Record<string, string>>
}

export class BareSystem {
  readonly #workbench: Workbench
  readonly #root: string
  readonly #emulator: readonly string[]

  /** Programs of another architecture run under qemu, with Debian's libraries for cross compilers. */
  constructor(workbench: Workbench, archives: string, arch: Architecture) {
    this.#workbench = workbench
    this.#root = workbench.directory()
    for (const path of ['opt', 'proc']) mkdirSync(join(this.#root, path))
    unpack(archives, arch, join(this.#root, 'opt'))
    const { name, linker } = MACHINES[arch]
    const isOwn = arch === ownArchitecture
    const libraries = isOwn ? `/usr/lib/${name}-linux-gnu` : `/usr/${name}-linux-gnu/lib`
    for (const library of LIBRARIES) this.#copy(join(libraries, library), `/lib/${name}-linux-gnu/${library}`)
    this.#copy(join(libraries, basename(linker)), linker)
    if (!isOwn) this.#copy(mustFindTool(`qemu-${name}-static`), '/qemu')
    this.#emulator = isOwn ? [] : ['/qemu']
  }

  /** Returns the program and first arguments that run a command of the archive. They all replace one process. */
  command(name: 'etcd' | 'quorate', mounts: Mounts = {}): [string, ...string[]] {
    const { writable = [], readOnly = [], withoutProc = false, env = {} } = mounts
    for (const path of [...writable, ...readOnly]) mkdirSync(join(this.#root, path), { recursive: true })
    return [
      'unshare',
      ...['--map-root-user', '--mount', 'sh', '-c', SETUP, this.#root],
      ...[writable.join(' '), readOnly.join(' '), withoutProc ? '' : 'proc'],
      ...Object.entries(env).map((pair) => pair.join('=')),
      ...[mustFindTool('unshare'), '--map-user=54321', '--map-group=54321', `--root=${this.#root}`],
      ...this.#emulator,
      `/opt/${name}`,
    ]
  }

  /** Runs `quorate` to its end. */
  async run(args: readonly string[], mounts?: Mounts): Promise<CommandResult> {
    const [program, ...first] = this.command('quorate', mounts)
    const child = this.#workbench.spawn(program, [...first, ...args])
    child.endInput()
    const { code } = await child.exited
    return { code, stdout: child.stdout, stderr: child.stderr }
  }

  #copy(from: string, to: string): void {
    mkdirSync(dirname(join(this.#root, to)), { recursive: true })
    copyFileSync(from, join(this.#root, to))
  }
}
