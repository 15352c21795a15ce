// quorate under the names of etcd's tools: as a process, or in a thread for tests with hundreds of commands.
import { once } from 'node:events'
import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import { cleanEnvironment } from './child.ts'
import type { CommandResult } from './etcdctl.ts'
import { repositoryRoot } from './repository.ts'
import type { Workbench } from './workbench.ts'

export interface Invocation {
  readonly args: readonly string[]
  readonly stdin?: string | undefined
  readonly env?: Readonly<Record<string, string>> | undefined
}

/** Returns the path of a link to the program, for Node.js to run. */
export function linkNamed(workbench: Workbench, name: string): string {
  const path = join(workbench.directory(), name)
  symlinkSync(join(repositoryRoot, 'bin/quorate.js'), path)
  return path
}

/** Runs commands that end by themselves, one at a time. */
export class ProgramThread {
  readonly #worker: Worker
  /** Rejects once the thread has crashed, and so do all later commands. */
  #last: Promise<unknown> = Promise.resolve()

  constructor(name: string) {
    // Node.js would otherwise ask the thread's own streams for output, and crash it if a command has replaced them.
    const options = { workerData: name, env: cleanEnvironment(), stdout: true, stderr: true }
    this.#worker = new Worker(new URL('own-etcdctl-thread.ts', import.meta.url), options)
    // Only a running command keeps the process alive.
    this.#worker.unref()
  }

  /** Standard input and output are Latin-1, one character for each byte. */
  async run(invocation: Invocation): Promise<CommandResult> {
    const result = this.#last.then(async () => {
      this.#worker.ref()
      this.#worker.postMessage(invocation)
      const [answer] = (await once(this.#worker, 'message')) as [CommandResult]
      this.#worker.unref()
      return answer
    })
    this.#last = result
    return result
  }

  async close(): Promise<void> {
    await this.#worker.terminate()
  }
}
