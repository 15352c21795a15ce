// Runs the member in a child process (src/member-main.ts), and restarts it when it exits. While another worker runs
// the member, this process waits for its turn (src/tools/cli/claim-directory.ts).
//
// In the program's own thread, the member would stall whenever the program blocks its event loop. In a worker thread,
// its disk writes would queue behind the program's work in libuv's pool, such as password hashes. Both cause elections.

import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { errorText, requireNodeVersion } from '../../base/index.ts'
import { withoutListenerLimit } from '../../client/index.ts'
import { pause } from '../../env/index.ts'
import { stayAwake, systemClock } from '../../host/index.ts'
import { MemberDirectory } from './directory.ts'
import { arePortsTaken } from './free-ports.ts'
import { type Log, type Wait, summarizeLogLine, parseServerLogLine, waitIn } from './log.ts'
import { FINAL_CODES, type MemberSetup, RESTART_CODE, STOP_MS, type Standing } from './messages.ts'
import { closestExisting, workingDirectory } from './project-directory.ts'

/** Pauses before the restarts of a member that keeps failing. After the last one it is given up. */
const PAUSES_MS = [100, 500, 1000, 2000, 4000]
/** A process that has served or shared for this long has recovered, so its next failure counts as the first. */
const RECOVERED_MS = 10_000
/**
 * Variables that are meant for the program, and would misconfigure the member: etcd's flags, Node's options, and the
 * channels of systemd and of `node --watch`.
 */
const NOT_INHERITED =
  /^(?:ETCD_.*|ALLOW_NONE_AUTHENTICATION|NODE_OPTIONS|NODE_UNIQUE_ID|NOTIFY_SOCKET|WATCH_REPORT_DEPENDENCIES)$/i
/** The line of Node's report of an uncaught exception that names it. The stack and Node's version follow. */
const UNCAUGHT = /^\w*Error\b/

interface Exit {
  readonly code: number | null
  readonly reason: string
  /** Time since the member was first usable during this process; undefined if it never was. */
  readonly servedMs: number | undefined
}

export class MemberProcess {
  /** Called when the process has reported the member's port. */
  readonly onPort = new Set<() => void>()
  readonly #arguments = nodeArguments(entryPath())
  readonly #setup: MemberSetup
  readonly #log: Log
  /** The environment and the working directory are captured now, since the program may change them before a restart. */
  readonly #env: NodeJS.ProcessEnv
  readonly #cwd = workingDirectory()
  readonly #over = new AbortController()
  #child: ChildProcess | undefined
  #differences: Standing['differences']
  #port: number | undefined
  #hasStarted = false
  #waitsFor: Wait | undefined
  #running: Promise<void> | undefined

  /** @throws Error if the package has been bundled, or this is Deno or too old a Node.js */
  constructor(setup: MemberSetup, secrets: readonly string[], log: Log) {
    if (process.versions['deno'] !== undefined)
      throw new Error('a member needs Node.js; in Deno, give peers and secret but no address, to use members elsewhere')
    requireNodeVersion()
    this.#setup = setup
    this.#log = log
    const isInherited = ([name, value = '']: [string, string | undefined]): boolean =>
      !NOT_INHERITED.test(name) && !secrets.some((secret) => value.includes(secret))
    this.#env = Object.fromEntries(Object.entries(process.env).filter(isInherited))
  }

  /** Aborts with the reason when no further process will be started. */
  get signal(): AbortSignal {
    return withoutListenerLimit(this.#over.signal)
  }

  /** See `Standing`. */
  get differences(): Standing['differences'] {
    return this.#differences
  }

  /** The client port of the member that the program last could use. */
  get port(): number | undefined {
    return this.#port
  }

  /** Notes that a program uses the member. From now on a failed start is repeated, since no caller awaits its error. */
  markStarted(): void {
    this.#hasStarted = true
  }

  /** The latest reason that the server has logged for waiting during its start. */
  get waitsFor(): Wait | undefined {
    return this.#waitsFor
  }

  open(): void {
    const release = stayAwake()
    this.#running = this.#supervise()
      .catch((error: unknown) => this.#over.abort(error))
      .finally(release)
  }

  /** Stops the member gracefully, and resolves when its process has ended. Idempotent. */
  async close(reason: unknown): Promise<void> {
    this.#over.abort(reason)
    const child = this.#child
    // Closing the IPC channel tells the member to stop. A signal would not work on Windows, where it cannot be handled.
    if (child?.connected === true) child.disconnect()
    // The member kills itself after `STOP_MS`, but not if its event loop is stuck. So kill it from here a little later.
    const timer = systemClock.after(STOP_MS + 1000, () => child?.kill('SIGKILL'))
    await this.#running
    timer.cancel()
  }

  /** @throws Error with the reason why the member cannot go on */
  async #supervise(): Promise<void> {
    const { signal } = this
    for (let failures = 0; !signal.aborted; failures++) {
      const { code, reason, servedMs = 0 } = await this.#run().catch(failedSpawn)
      if (signal.aborted) return
      // Do not restart a removed member: it would rejoin against the will of the operator who removed it.
      if (code === FINAL_CODES.removed) throw new Error('the member was removed from its cluster')
      if (code === FINAL_CODES.otherStore)
        throw new Error(
          `another worker has changed whether ${this.#setup.directory} has peers; restart with its options`,
        )
      // Report a failed first start at once. Causes such as a port or a directory in use do not go away with retries.
      if (code !== null && code !== RESTART_CODE && !this.#hasStarted && !(await this.#hasLostPorts()))
        throw new Error(`the member cannot start: ${reason}`)
      if (servedMs >= RECOVERED_MS) failures = 0
      const pauseMs = PAUSES_MS[failures]
      if (pauseMs === undefined) throw new Error(`the member has failed ${failures + 1} times in a row: ${reason}`)
      this.#log({ level: 'warn', message: 'the member has exited, and is started again', fields: { reason } })
      await pause(systemClock, pauseMs, signal)
    }
  }

  /** Tells whether another program has taken the free ports before the member could. Its next start chooses others. */
  async #hasLostPorts(): Promise<boolean> {
    const { endpoint, directory } = this.#setup
    const port = endpoint === undefined ? new MemberDirectory(directory).port : undefined
    return port !== undefined && arePortsTaken(port)
  }

  /** Runs one process to its end. */
  async #run(): Promise<Exit> {
    const child = (this.#child = spawn(process.execPath, this.#arguments, {
      // Relative paths in the options need the program's directory, but a deployment may have removed it.
      cwd: this.#cwd !== undefined && existsSync(this.#cwd) ? this.#cwd : closestExisting(this.#setup.directory),
      env: this.#env,
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
      // A separate process group keeps Ctrl-C from killing the child while it loads. On Windows, `detached` opens a
      // console.
      detached: process.platform !== 'win32',
      windowsHide: true,
    }))
    let servingSinceMs: number | undefined
    child.on('message', ({ differences, port }: Standing) => {
      this.#differences = differences
      this.#port = port ?? this.#port
      for (const listener of this.onPort) listener()
      if (differences !== undefined) servingSinceMs ??= systemClock.monotonicMs()
    })
    child.on('disconnect', () => (this.#differences = undefined))
    // 'close' would never come after `disconnect()`, so wait for the exit and for the end of the log.
    const exited = new Promise<[number | null, NodeJS.Signals | null]>((resolve, reject) => {
      child.on('exit', (...how) => resolve(how)).on('error', reject)
    })
    // Ignore a failure to send: the process has ended then, and its exit gives the reason.
    if (child.pid !== undefined) child.send({ ...this.#setup, isInUse: this.#hasStarted }, () => undefined)
    const [[code, signal], failure] = await Promise.all([exited, this.#readLog(child)])
    return {
      code,
      reason: signal !== null ? `killed by ${signal}` : (failure ?? `exit code ${code}`),
      servedMs: servingSinceMs && systemClock.monotonicMs() - servingSinceMs,
    }
  }

  /**
   * Forwards the child's log until it ends, except for fatal lines. Returns those, or else an uncaught exception, or
   * else the last error line.
   */
  async #readLog({ stderr }: ChildProcess): Promise<string | undefined> {
    const fatal: string[] = []
    let uncaught: string | undefined
    let lastError: string | undefined
    for await (const text of stderr ? createInterface({ input: stderr }) : []) {
      const line = parseServerLogLine(text)
      this.#waitsFor = waitIn(line) ?? this.#waitsFor
      if (UNCAUGHT.test(text)) uncaught = text
      if (line.level === 'error') lastError = summarizeLogLine(line)
      if (line.level === 'fatal' || line.level === 'panic') fatal.push(summarizeLogLine(line))
      else this.#log(line)
    }
    return fatal.join('; ') || (uncaught ?? lastError)
  }
}

/** Counts a process that could not be created as one that failed. A lack of descriptors may be brief. */
const failedSpawn = (error: unknown): Exit => ({ code: 1, reason: errorText(error), servedMs: undefined })

/**
 * Returns the arguments with which Node.js runs `entry`. Yarn's Plug'n'Play keeps packages in zip files, which Node.js
 * reads only through Yarn's hooks. The program has those from `NODE_OPTIONS`, which the member does not inherit.
 */
function nodeArguments(entry: string): string[] {
  const hook = yarnHookOf(entry)
  if (hook === undefined) return [entry]
  const loader = pathToFileURL(join(dirname(hook), '.pnp.loader.mjs'))
  return ['--require', hook, ...(existsSync(loader) ? ['--experimental-loader', loader.href] : []), entry]
}

function yarnHookOf(entry: string): string | undefined {
  if (process.versions['pnp'] === undefined) return undefined
  try {
    return createRequire(entry).resolve('pnpapi')
  } catch {
    // This package lies outside Yarn's project, as in a global tool that `yarn run` starts.
    return undefined
  }
}

/** Returns where `member.js` may be: next to the bundled library, or in `bundle/` of a source build. */
function entryCandidates(): string[] {
  try {
    return ['member.js', '../../../bundle/member.js'].map((path) => fileURLToPath(new URL(path, import.meta.url)))
  } catch {
    // The library takes its URL from `__filename`, which is missing if a program has bundled it into an ES module.
    return []
  }
}

/** Finds `member.js`, the child's entry point. */
function entryPath(): string {
  const paths = entryCandidates()
  // Check for `server.cjs` too: if the program was bundled, its output may have an unrelated `member.js`.
  const found = paths.find((path) => existsSync(path) && existsSync(path.replace(/member\.js$/, 'server.cjs')))
  if (found !== undefined) return found
  throw new Error(
    'startMember needs the files of the package quorate, which seems to be bundled or copied in part; ' +
      "ship all of node_modules/quorate, and exclude it from bundles, as with serverExternalPackages: ['quorate'] in " +
      'Next.js, or esbuild --external:quorate',
  )
}
