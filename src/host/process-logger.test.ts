import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { LogOutputFailed } from './log-outputs.ts'
import { LogSampler } from './log-sampler.ts'
import { FineWallClock, formatLogTime } from './log-time.ts'
import type { LogLevel } from './journald.ts'
import { loggerForOutputs, openLogger } from './process-logger.ts'
import { temporaryDirectory } from '#support/host.ts'
import { hasMode } from '#support/host/platform.ts'
import { matches, throws } from '#support/match.ts'

class Memory {
  text = ''
  closed = 0

  write = (text: string): void => {
    this.text += text
  }

  close = async (): Promise<void> => {
    this.closed++
  }

  get lines(): string[] {
    return this.text.split('\n').slice(0, -1)
  }
}

const exitStub =
  (codes: number[]) =>
  (code: number): never => {
    codes.push(code)
    return undefined as never
  }

const make = (level: LogLevel = 'info', format: 'json' | 'console' = 'json') => {
  const memory = new Memory()
  const codes: number[] = []
  return { memory, codes, logger: loggerForOutputs([memory], { level, format }, exitStub(codes)) }
}

t.test('a line is one JSON object that starts with level, ts, caller and msg', async (t) => {
  const { memory, logger } = make()
  logger.info('starting', {
    took: '7s',
    'member-id': 0x8e9e05c52164694dn,
    list: ['a'],
    n: 1.5,
    error: new Error('bad "x"\n'),
  })
  const [line = ''] = memory.lines
  t.same(Object.keys(JSON.parse(line) as object), [
    'level',
    'ts',
    'caller',
    'msg',
    'took',
    'member-id',
    'list',
    'n',
    'error',
  ])
  matches(t, JSON.parse(line), {
    level: 'info',
    ts: /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}(?:Z|[+-]\d{4})$/,
    caller: /^host\/process-logger\.test\.[jt]s:\d+$/,
    msg: 'starting',
    took: '7s',
    'member-id': '8e9e05c52164694d',
    error: 'bad "x"\n',
  })
})

t.test('named loggers have their name before the caller', async (t) => {
  const { memory, logger } = make()
  logger.named('raft').warn('became follower')
  t.same(Object.keys(JSON.parse(memory.text) as object), ['level', 'ts', 'logger', 'caller', 'msg'])
  matches(t, JSON.parse(memory.text), { level: 'warn', logger: 'raft' })
})

t.test('errors and above have a stack trace', async (t) => {
  const { memory, logger } = make()
  logger.error('broken')
  logger.log('panic', 'worse')
  const lines = memory.lines.map((line) => JSON.parse(line) as Record<string, string>)
  t.same(
    lines.map(({ level }) => level),
    ['error', 'panic'],
  )
  for (const { stacktrace } of lines) t.match(stacktrace, /process-logger\.test/)
  const plain = new Memory()
  loggerForOutputs([plain], { level: 'info', format: 'json', stackTraces: false }).error('broken')
  matches(t, JSON.parse(plain.text), { msg: 'broken', caller: /process-logger\.test/, stacktrace: undefined })
})

t.test('filters by level', async (t) => {
  const all: LogLevel[] = ['debug', 'info', 'warn', 'error', 'dpanic', 'panic', 'fatal']
  for (const [i, level] of all.entries()) {
    const { memory, logger } = make(level)
    t.equal(logger.debugEnabled, level === 'debug')
    for (const each of all) logger.log(each, each)
    t.same(
      memory.lines.map((line) => (JSON.parse(line) as { msg: string }).msg),
      all.slice(i),
      level,
    )
    logger.debug('d')
    t.equal(memory.lines.length, all.length - i + (level === 'debug' ? 1 : 0))
  }
})

t.test('fatal writes the line, then ends the process with code 1', async (t) => {
  const { memory, logger, codes } = make('fatal')
  logger.fatal('discovery failed', { error: 'x' })
  matches(t, JSON.parse(memory.text), { level: 'fatal', msg: 'discovery failed', error: 'x' })
  t.same(codes, [1])
})

t.test('the console format has tabs, and fields as JSON at the end', async (t) => {
  const { memory, logger } = make('info', 'console')
  logger.info('hello', { a: 1 })
  logger.named('raft').info('plain')
  const [first = '', second = ''] = memory.lines
  t.match(first, /^\S+\tinfo\thost\/process-logger\.test\.[jt]s:\d+\thello\t\{"a":1\}$/)
  t.match(second, /^\S+\tinfo\traft\thost\/process-logger\.test\.[jt]s:\d+\tplain$/)
})

t.test('unusual fields cannot break a line', async (t) => {
  const { memory, logger } = make()
  const loop: Record<string, unknown> = {}
  loop['self'] = loop
  logger.info('odd', {
    loop,
    nothing: undefined,
    fn: () => 1,
    nan: NaN,
    text: '\u2028"\\\n',
    __proto__: { x: 1 },
    date: new Date(0),
  })
  t.equal(memory.lines.length, 1)
  matches(t, JSON.parse(memory.text), { msg: 'odd', nan: null })
})

t.test("appends to files, which others may read; a missing directory gives etcd's error text", async (t) => {
  const path = join(temporaryDirectory(t), 'a.log')
  for (const text of ['one', 'two']) {
    const logger = openLogger({ level: 'info', format: 'json', outputs: [path], rotation: undefined })
    logger.info(text)
    await logger.close()
  }
  const messages = readFileSync(path, 'utf8')
    .trim()
    .split('\n')
    .map((line) => (JSON.parse(line) as { msg: string }).msg)
  t.same(messages, ['one', 'two'])
  hasMode(t, path, 0o644 & ~process.umask())
  throws(
    t,
    () => openLogger({ level: 'info', format: 'json', outputs: ['/no/such/x'], rotation: undefined }),
    new LogOutputFailed('open sink "/no/such/x": open /no/such/x: no such file or directory'),
  )
})

t.test('a logger without outputs writes nothing', async (t) => {
  const door = new URL('index.ts', import.meta.url).href
  const script = `
    import { openLogger } from ${JSON.stringify(door)}
    const logger = openLogger({ level: 'info', format: 'json', outputs: [], rotation: undefined })
    logger.info('gone')
    await logger.close()
    process.stdout.write('closed')`
  const { status, stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', script])
  t.same([status, String(stdout), String(stderr)], [0, 'closed', ''])
})

t.test('writes the first 100 repetitions of a second, then every 100th', async (t) => {
  const sampler = new LogSampler()
  let nowMs = 10
  const admitted = (level: string, message: string, n: number) =>
    Array.from({ length: n }, () => sampler.admit(level, message, nowMs)).filter(Boolean).length
  t.equal(admitted('info', 'a', 100), 100)
  t.equal(admitted('info', 'a', 99), 0)
  t.equal(admitted('info', 'a', 1), 1, 'the 200th')
  t.equal(admitted('warn', 'a', 100), 100, 'another level counts on its own')
  t.equal(admitted('info', 'b', 100), 100, 'another message too')
  nowMs += 1_000
  t.equal(admitted('info', 'a', 150), 100, 'the next second starts anew')
  for (let i = 0; i < 10_000; i++) sampler.admit('info', `m${i}`, nowMs)
  t.equal(sampler.admit('info', 'm9999', nowMs), false, 'messages beyond the table share a count')
})

t.test('formats time stamps', async (t) => {
  const offset = -new Date(0).getTimezoneOffset()
  const text = formatLogTime(Date.UTC(2026, 0, 2, 3, 4, 5, 6) + 0.789)
  t.match(text, /^2026-01-0\dT\d\d:\d\d:05\.006789(?:Z|[+-]\d{4})$/)
  if (offset === 0) t.equal(text, '2026-01-02T03:04:05.006789Z')
  t.equal(Date.parse(text.replace(/(\d\d)(\d\d)$/, '$1:$2')), Date.UTC(2026, 0, 2, 3, 4, 5, 6))
})

t.test('the fine clock follows jumps of the wall clock, and refines it otherwise', async (t) => {
  let wall = 1_000_000
  let monotonic = 5.25
  const clock = new FineWallClock(
    () => wall,
    () => monotonic,
  )
  t.equal(clock.now(), 1_000_000)
  monotonic += 0.5
  t.equal(clock.now(), 1_000_000.5)
  wall += 3_600_000
  t.equal(clock.now(), 4_600_000)
  wall -= 7_200_000
  t.equal(clock.now(), -2_600_000)
})

t.test('a flood of one message takes few stack traces, and each line has its caller', async (t) => {
  const { memory, logger } = make()
  // Not by `t.capture`, which takes stack traces itself.
  const { captureStackTrace } = Error
  let taken = 0
  Error.captureStackTrace = (...args) => (taken++, captureStackTrace(...args))
  performance.now = () => 5
  try {
    for (let i = 0; i < 50; i++) logger.warn('slow')
    logger.warn('other')
  } finally {
    Error.captureStackTrace = captureStackTrace
    Reflect.deleteProperty(performance, 'now')
  }
  const callers = memory.lines.map((line) => (JSON.parse(line) as { caller: string }).caller)
  t.equal(taken, 2)
  t.equal(new Set(callers).size, 2)
  t.match(callers[49], /process-logger\.test/)
})
