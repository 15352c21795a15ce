// Counts the tests in the TAP output of one file. The package `tap-parser` ignores a `not ok` after the plan, which is
// where the runner reports a file that crashes or hangs after its last test.

const POINT = /^((?: {4})*)(not )?ok\b(?: \d+)?(?: - )?(.*)$/
/** TODO tests count as skipped. */
const SKIP = / # (?:SKIP|TODO)\b ?(.*)$/i
const INDENT = 4

/**
 * Counts top-level points as tests; nested points are their parts. `skipped` names every skipped point, at any depth.
 * A test with only skipped parts has not passed. The parts of a test come before its own line.
 */
export function readTap(output) {
  const counts = { passed: 0, failed: 0 }
  const skipped = []
  /** Results at each depth since the last point above it. */
  const parts = []
  for (const line of output.split('\n')) {
    const match = POINT.exec(line)
    if (match === null) continue
    const [, indent, isFailure, text] = match
    const depth = indent.length / INDENT
    const below = parts.splice(depth + 1).at(0)
    const reason = isFailure === undefined ? SKIP.exec(text)?.[1] : undefined
    const name = text.replace(SKIP, '').replace(/ # time=.*$/, '')
    const own = (parts[depth] ??= { ran: 0, skipped: [] })
    if (reason !== undefined) own.skipped.push({ name, reason: unescaped(reason) })
    for (const part of below?.skipped ?? []) own.skipped.push({ ...part, name: `${name} > ${part.name}` })
    const ran = reason === undefined && !(below?.ran === 0 && below.skipped.length > 0)
    if (ran || isFailure !== undefined) own.ran++
    if (depth > 0) continue
    if (isFailure !== undefined) counts.failed++
    else if (ran) counts.passed++
    skipped.push(...own.skipped.splice(0))
  }
  return { ...counts, skipped: skipped.map(({ name, reason }) => ({ name: unescaped(name), reason })) }
}

function unescaped(text) {
  return text.replace(/\\([#\\])/g, '$1')
}
