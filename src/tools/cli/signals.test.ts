import { EventEmitter } from 'node:events'
import t from 'tap'
import { exitOnSignalAsPid1, ignoreSignals } from './signals.ts'

const listenedTo = (platform: string, execArgv: readonly string[], options?: string): string[] => {
  const signals: string[] = []
  const on = (signal: string): unknown => signals.push(signal)
  ignoreSignals({ platform, execArgv, env: { NODE_OPTIONS: options }, on })
  return signals
}

t.test('signals without effect', async (t) => {
  const all = ['SIGUSR1', 'SIGUSR2', 'SIGALRM', 'SIGVTALRM', 'SIGPROF', 'SIGIO', 'SIGPWR', 'SIGXCPU']
  t.same(listenedTo('linux', []), all)
  t.same(listenedTo('win32', []), [])
  // A listener for this signal would make the profiler's first sample end the process.
  const others = all.filter((signal) => signal !== 'SIGPROF')
  t.same(listenedTo('linux', ['--cpu-prof']), others)
  t.same(listenedTo('linux', [], '--max-old-space-size=100 --prof'), others)
  t.same(listenedTo('linux', ['--no-profile'], '--cpu-profile'), all)
})

t.test('a stop signal while the server loads ends process 1 at once', async (t) => {
  const codes: number[] = []
  const processOf = (pid: number) =>
    Object.assign(new EventEmitter(), { pid, exit: (code: number) => codes.push(code) })
  const [first, other] = [processOf(1), processOf(42)]
  const undo = exitOnSignalAsPid1(first as never)
  for (const signal of ['SIGINT', 'SIGTERM']) first.emit(signal)
  t.same(codes, [2, 2])
  undo()
  t.same(first.eventNames(), [])
  exitOnSignalAsPid1(other as never)
  t.same(other.eventNames(), [], 'the default effect stays')
})
