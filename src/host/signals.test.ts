import { spawn } from 'node:child_process'
import t from 'tap'
import { silentLogger } from '../env/index.ts'
import { type ProcessControl, onStopSignal } from './signals.ts'
import { systemClock } from './system-clock.ts'
import { lacks } from '#support/host/platform.ts'

const recording = () => {
  const lines: string[] = []
  const write = (level: string) => (message: string, fields?: object) => {
    lines.push(
      `${level} ${message}${fields === undefined ? '' : ` ${JSON.stringify(fields, (_k, v: unknown) => (v instanceof Error ? v.message : v))}`}`,
    )
  }
  return { lines, logger: { ...silentLogger, info: write('info'), error: write('error') } }
}

class FakeProcess implements ProcessControl {
  readonly listeners = new Map<NodeJS.Signals, () => void>()
  readonly ends: string[] = []
  readonly pid: number

  constructor(pid: number) {
    this.pid = pid
  }

  on(signal: NodeJS.Signals, listener: () => void): void {
    this.listeners.set(signal, listener)
  }

  removeListener(signal: NodeJS.Signals): void {
    this.listeners.delete(signal)
  }

  kill(pid: number, signal: NodeJS.Signals): void {
    this.ends.push(`kill ${pid} ${signal} listeners=${this.listeners.size}`)
  }

  exit(code: number): void {
    this.ends.push(`exit ${code}`)
  }
}

t.test('the first stop signal shuts down once, then the process raises the signal again', async (t) => {
  const control = new FakeProcess(42)
  const { lines, logger } = recording()
  let finish = (): void => undefined
  let runs = 0
  const ended = new Promise<void>((resolve) => (finish = resolve))
  onStopSignal(
    logger,
    (signal) => {
      t.equal(signal, 'SIGTERM')
      runs++
      return ended
    },
    control,
  )
  control.listeners.get('SIGTERM')?.()
  control.listeners.get('SIGINT')?.()
  control.listeners.get('SIGTERM')?.()
  t.same(control.ends, [])
  finish()
  await systemClock.yieldTurn()
  t.equal(runs, 1)
  t.same(control.ends, ['kill 42 SIGTERM listeners=0'])
  t.same(lines, ['info received signal; shutting down {"signal":"terminated"}'])
})

t.test('process 1 exits with 0; a failed shutdown ends the process too', async (t) => {
  const control = new FakeProcess(1)
  const { lines, logger } = recording()
  onStopSignal(logger, () => Promise.reject(new Error('stuck')), control)
  control.listeners.get('SIGINT')?.()
  await systemClock.yieldTurn()
  t.same(control.ends, ['exit 0'])
  t.same(lines, [
    'info received signal; shutting down {"signal":"interrupt"}',
    'error failed to shut down in order {"error":"stuck"}',
  ])
})

t.test('undoing onStopSignal removes its listeners', async (t) => {
  const control = new FakeProcess(5)
  const undo = onStopSignal(silentLogger, () => Promise.resolve(), control)
  t.equal(control.listeners.size, 2)
  undo()
  t.equal(control.listeners.size, 0)
})

t.test('a real process ends by the signal', { skip: lacks.signals }, async (t) => {
  const door = new URL('index.ts', import.meta.url).href
  const script = `
    import { onStopSignal, systemClock } from ${JSON.stringify(door)}
    const alive = setInterval(() => {}, 1000)
    const quiet = { debugEnabled: false, debug() {}, info() {}, warn() {}, error() {} }
    onStopSignal(quiet, async () => { console.log('stopping'); await systemClock.yieldTurn() })
    console.log('ready')
  `
  const child = spawn(process.execPath, ['--input-type=module', '-e', script], { stdio: ['ignore', 'pipe', 'inherit'] })
  let output = ''
  const ending = new Promise<NodeJS.Signals | null>((resolve) =>
    child.once('close', (_code, signal) => {
      resolve(signal)
    }),
  )
  await new Promise<void>((resolve) => {
    child.stdout.on('data', (data: Buffer) => {
      output += data.toString()
      resolve()
    })
  })
  child.kill('SIGTERM')
  t.equal(await ending, 'SIGTERM')
  t.same(output.trim().split('\n'), ['ready', 'stopping'])
})
