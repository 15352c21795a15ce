// Fails the test file when a member of the current build prints a warning of the runtime, a contained exception, or a
// line that is not in the log's format. Every `Child` passes its output here, so no test has to ask for it.
import { PACKAGE, PROGRAM } from './program.ts'

/** Faults that are shown for one process. */
const SHOWN_MAX = 10
const MEMBER_FLAG = /^--?(data-dir|config-file|listen-client-urls)(=|$)/
const CONSOLE_RECORD = /^\d{4}-\d\d-\d\dT\S+\t(debug|info|warn|error|d?panic|fatal)\t/
const STACK_FRAME = /^ {4}at /
const WARNING_RECORD = /"msg":"runtime warning"|\truntime warning(\t|$)/
const CONTAINED_RECORD = /"msg":"contained an exception"|\tcontained an exception\t/
/** Node.js' own form, from before the log is open. */
const PLAIN_WARNING = /^\(\w+:\d+\) .*Warning: /

const expected = new Set<RegExp>()

/** Allows lines that the test `t` provokes, until it ends. Call it before the test creates its workbench. */
export function expectOutput(t: { teardown(end: () => void): void }, lines: RegExp): void {
  expected.add(lines)
  t.teardown(() => void expected.delete(lines))
}

/** Judges the output of one process. Other programs, such as a shell around a member, fail only on a logged warning or exception. */
export class LogCheck {
  readonly #report: (line: string) => void
  readonly #isMember: boolean
  /** Format of the last record. A program that refuses its flags writes none, but plain text, as etcd does. */
  #format: 'json' | 'console' | undefined
  readonly #strays: string[] = []
  #faults = 0

  /** `words` are the command line, which may begin with wrappers such as `nohup`. */
  constructor(words: readonly string[], report = failTestFile) {
    this.#report = report
    const at = words.findIndex((word) => word === PROGRAM.at(-1) || word === PACKAGE.at(-1) || isUnpacked(word))
    const args = words.slice(at + 1)
    this.#isMember =
      at >= 0 && (args.length === 0 || (args[0]!.startsWith('-') && args.some((arg) => MEMBER_FLAG.test(arg))))
  }

  /** Returns the listener for the text of one stream. An unfinished last line is no fault: a kill may have cut it. */
  listener(): (text: string) => void {
    let rest = ''
    return (text) => {
      const lines = text.split('\n')
      lines[0] = rest + lines[0]!
      rest = lines.pop()!
      for (const line of lines) this.#judge(line)
    }
  }

  #judge(line: string): void {
    if (CONTAINED_RECORD.test(line)) return this.#fault(line)
    if (WARNING_RECORD.test(line) || (this.#isMember && PLAIN_WARNING.test(line))) return this.#fault(line)
    if (!this.#isMember) return
    if (isJsonRecord(line)) this.#format = 'json'
    else if (CONSOLE_RECORD.test(line)) this.#format = 'console'
    else if (this.#format !== 'console' || !STACK_FRAME.test(line)) this.#strays.push(line)
    if (this.#format !== undefined) for (const stray of this.#strays.splice(0)) this.#fault(stray)
  }

  #fault(line: string): void {
    if (![...expected].some((lines) => lines.test(line)) && this.#faults++ < SHOWN_MAX) this.#report(line)
  }
}

/** Reports whether this is the server of an archive that a test has built. */
const isUnpacked = (path: string): boolean => /^\S*\/quorate-[^/]+-linux-\w+\/(etcd|quorate)$/.test(path)

function isJsonRecord(line: string): boolean {
  try {
    const { level, ts, msg } = JSON.parse(line) as Record<string, unknown>
    return [level, ts, msg].every((field) => typeof field === 'string')
  } catch {
    return false
  }
}

/** Prints a failed test point. An exception could be swallowed by a test that expects its member to fail. */
function failTestFile(line: string): void {
  // Benchmarks start members with V8's traces.
  if (!process.argv[1]?.endsWith('.test.ts')) return
  console.error(
    `\nnot ok - a member printed a runtime warning, an exception, or a line that is no log record: ${line.slice(0, 2000)}`,
  )
  process.exitCode = 1
}
