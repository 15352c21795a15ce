// Handles signals while a command loads. This file imports nothing else, because each signal has its default effect
// until it runs.

/**
 * Signals that etcd also ignores, without those that have no effect by default. Node.js ignores SIGPIPE and SIGXFSZ
 * itself.
 */
const IGNORED = [
  /** Opens the debugger's port by default. */
  'SIGUSR1',
  'SIGUSR2',
  'SIGALRM',
  'SIGVTALRM',
  'SIGPROF',
  'SIGIO',
  'SIGPWR',
  'SIGXCPU',
] as const satisfies readonly NodeJS.Signals[]

/** Part of `process` that is used here, which tests can replace. */
export interface SignalTarget {
  readonly platform: string
  /** Options of Node.js itself. */
  readonly execArgv: readonly string[]
  readonly env: Readonly<Record<string, string | undefined>>
  on(signal: NodeJS.Signals, listener: () => void): unknown
}

/** Call it first and only once. */
export const ignoreSignals = (target: SignalTarget = process): void => {
  // Windows has none of these signals.
  if (target.platform === 'win32') return
  const options = [...target.execArgv, target.env['NODE_OPTIONS'] ?? ''].join(' ')
  // Profiles (--cpu-prof, --prof) use SIGPROF, for which V8 has already installed its handler.
  const isProfiled = /--(?:cpu-)?prof\b/.test(options)
  for (const signal of IGNORED) if (signal !== 'SIGPROF' || !isProfiled) target.on(signal, () => undefined)
}

/** Exit code of Go's runtime when a signal cannot kill the process. */
const UNKILLED_EXIT = 2

/**
 * Makes SIGINT and SIGTERM end process 1, on which they have no effect by default, while the server's code loads.
 * Returns a function that undoes it.
 */
export const endEarlyAsProcessOne = (
  target: Pick<NodeJS.Process, 'pid' | 'on' | 'off' | 'exit'> = process,
): (() => void) => {
  const signals = target.pid === 1 ? (['SIGINT', 'SIGTERM'] as const) : []
  const listener = (): void => target.exit(UNKILLED_EXIT)
  for (const signal of signals) target.on(signal, listener)
  return () => signals.forEach((signal) => target.off(signal, listener))
}
