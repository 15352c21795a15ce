// The process of trial.mjs. It serves many runs, since warm code is faster, and is replaced when a mutant ends it.
import { fork } from 'node:child_process'

export class Simulator {
  /** CPU time of the runs that have ended by themselves. */
  seconds = 0
  #args
  #child

  /** `early`: mutants that act while the modules load. */
  constructor(copy, early = []) {
    this.#args = [copy, ...early.map(String)]
  }

  /** Resolves like `run`, for the loading of the modules. */
  open() {
    this.#child = fork(new URL('trial.mjs', import.meta.url), this.#args, {
      execArgv: ['--max-old-space-size=1500'],
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    })
    return this.#report()
  }

  /** Resolves with the first violation, and the mutants that were reached. `isHasty`: a violation is only a suspicion. */
  async run(seed, ids, isHasty = false) {
    const opened = this.#child === undefined ? await this.open() : undefined
    if (opened?.hasEnded) return opened
    // The exit tells of a failure.
    this.#child.send({ seed, ids, isHasty }, () => undefined)
    return this.#report()
  }

  close() {
    this.#child?.removeAllListeners('exit').kill('SIGKILL')
    this.#child = undefined
  }

  #report() {
    return new Promise((resolve) => {
      this.#child.removeAllListeners('exit').once('exit', (code, signal) => {
        this.#child = undefined
        resolve({ violation: `the process ends with ${signal ?? code}`, hasEnded: true })
      })
      this.#child.once('message', (report) => {
        this.seconds += report.seconds
        resolve(report)
      })
    })
  }
}
