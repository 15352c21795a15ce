// Replaces values in etcdctl's output that differ between two runs of the same server: addresses, generated ids, sizes,
// times. Cluster and member ids stay: both servers get the same identity, so theirs must be equal.

export interface Names {
  /** Texts of this run (endpoints, directories) and their replacements. */
  readonly places: ReadonlyMap<string, string>
  /** Saved values (hex ids) by name. */
  readonly saved: ReadonlyMap<string, string>
  /** Value of `performance.now()` before the first `lease grant`. No lease is older. */
  readonly firstGrantMs: number | undefined
}

export const normalise = (text: string, { places, saved, firstGrantMs }: Names): string => {
  let result = text
  for (const [place, name] of places) result = result.replaceAll(place, name)
  for (const [name, value] of saved) {
    if (!/^[0-9a-f]{8,16}$/.test(value)) continue
    result = result.replaceAll(value, `<${name}>`).replaceAll(BigInt(`0x${value}`).toString(), `<${name}>`)
  }
  for (const [pattern, replacement] of RULES) result = result.replace(pattern, replacement)
  if (firstGrantMs !== undefined) result = withoutTimeLeft(result, (performance.now() - firstGrantMs) / 1000)
  return result.split('\n').map(normaliseLine).join('\n')
}

const RULES: readonly (readonly [RegExp, string])[] = [
  // endpoint status: sizes of two different stores, and the log index, which includes internal entries.
  [/("dbSize(?:InUse)?":|"DBSize(?:InUse)?" : )\d+/g, '$1<size>'],
  [/\b\d+(\.\d+)? [kM]B\b/g, '<size>'],
  [/(<size>(?:,| +│)) +\d+%/g, '$1 <share not in use>'],
  [/("raft(?:Applied)?Index":|"Raft(?:Applied)?Index" : )\d+/gi, '$1<index>'],
  [/(true|false), (\d+), \d+, \d+,/g, '$1, $2, <index>, <index>,'],
  [/((?:true|false) │ +(?:true|false) │ +\d+ │) +\d+ │ +\d+ │/g, '$1 <index> │ <index> │'],
  [/((?:true|false) \| +(?:true|false) \| +\d+ \|) +\d+ \| +\d+ \|/g, '$1 <index> | <index> |'],
  // etcdctl pads an id to 16 digits, and that of an added member depends on the time.
  [/^Member +(<\w+>)/gm, 'Member $1'],
  // etcdutl logs the address of its logger.
  [/Logger: 0x[0-9a-f]+/g, 'Logger: <address>'],
  [/\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ/g, '<time>'],
  [/\b\d+(\.\d+)?(µs|ms)\b/g, '<duration>'],
  [/\btook(:| =)? \d+(\.\d+)?s\b/g, 'took$1 <duration>'],
]

const normaliseLine = (line: string): string => {
  if (line.startsWith('{"level"')) return normaliseLogLine(line)
  if (/^[│┌├└+|]/.test(line)) return normaliseTableLine(line)
  return line
}

/** Reduces etcdctl's own warnings to their message, without time, source position and connection. */
const normaliseLogLine = (line: string): string => {
  const { level, msg, attempt, error } = JSON.parse(line) as Record<string, unknown>
  return JSON.stringify({ level, msg, attempt, error })
}

/** Column widths depend on the replaced values. */
const normaliseTableLine = (line: string): string => line.replace(/[─-]{2,}/g, '─').replace(/ {2,}/g, ' ')

/** Replaces the remaining TTL of a lease if it fits the time that has passed. */
const withoutTimeLeft = (output: string, ageS: number): string => {
  const fits = (left: string, granted: string): boolean =>
    Number(left) <= Number(granted) && Number(left) >= Math.max(0, Math.floor(Number(granted) - ageS))
  return output
    .replace(/granted with TTL\((\d+)s\), remaining\((\d+)s\)/g, (text, granted: string, left: string) =>
      fits(left, granted) ? `granted with TTL(${granted}s), remaining(<the rest>)` : text,
    )
    .replace(/"ttl":(\d+),"granted-ttl":(\d+)/g, (text, left: string, granted: string) =>
      fits(left, granted) ? `"ttl":<the rest>,"granted-ttl":${granted}` : text,
    )
}

/** Sorts lines, and the parts of lists within them: for members, which are ordered by ids that depend on the time. */
export const inOrder = (text: string): string => text.split('\n').map(sortedList).sort().join('\n')

const sortedList = (line: string): string =>
  line.replace(/(ETCD_INITIAL_CLUSTER=")([^"]*)"/, (_, head: string, list: string) => {
    return `${head}${list.split(',').sort().join(',')}"`
  })
