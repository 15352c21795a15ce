// Runs Node.js for Windows (scripts/install/windows.sh) in a Wine prefix of its own. Linux programs reach its ports.
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Child, cleanEnvironment } from '../../support/child.ts'
import { mustFindTool, repositoryRoot } from '../../support/repository.ts'
import type { Workbench } from '../../support/workbench.ts'

const FILES = join(repositoryRoot, '.reference/windows')
const LIBRARY = 'bcryptprimitives.dll'

export class Wine {
  /** Working directory, which the caller creates. It is on C:, since Z: has Linux's /proc and /dev. */
  readonly cwd: string
  readonly #workbench: Workbench
  readonly #env: Record<string, string>

  private constructor(workbench: Workbench, cwd: string, env: Record<string, string>) {
    this.#workbench = workbench
    this.cwd = cwd
    this.#env = env
  }

  static open(workbench: Workbench): Wine {
    const prefix = workbench.directory()
    // Without the overrides, Wine offers to download .NET and a browser.
    const settings = { WINEPREFIX: prefix, WINEDEBUG: '-all', WINEDLLOVERRIDES: 'mscoree=;mshtml=', LC_ALL: 'C.UTF-8' }
    const options = { env: { ...cleanEnvironment(), ...settings }, stdio: 'ignore' } as const
    // Ends the processes of this prefix only.
    workbench.own({ close: () => spawnSync(mustFindTool('wineserver'), ['--kill'], options) })
    execFileSync(mustFindTool('wine'), ['winecfg', '-v', 'win10'], options)
    cpSync(join(FILES, LIBRARY), join(prefix, 'drive_c/windows/system32', LIBRARY), { force: false })
    return new Wine(workbench, join(prefix, 'drive_c/my clone'), options.env)
  }

  /** Node.js cannot use a pipe of Linux as a standard stream, so its output goes through a file. */
  start(args: readonly string[], env = {}): { child: Child; output: () => string } {
    const log = join(this.#workbench.directory(), 'output')
    writeFileSync(log, '')
    const words = ['-c', 'exec wine "$@" </dev/null >>"$0" 2>&1', log, join(FILES, 'node.exe'), ...args]
    const child = this.#workbench.spawn('sh', words, { cwd: this.cwd, env: { ...this.#env, ...env } })
    return { child, output: () => readFileSync(log, 'utf8') }
  }

  async run(args: readonly string[], env = {}): Promise<{ code: number | null; output: string }> {
    const { child, output } = this.start(args, env)
    return { code: (await child.exited).code, output: output() }
  }
}
