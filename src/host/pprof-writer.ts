// Converts V8's call trees to pprof's format (proto/profile.proto of github.com/google/pprof).

import type { HeapProfiler, Profiler, Runtime } from 'node:inspector'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import type * as Pprof from 'pprof-format'
import type { Steps } from '../env/index.ts'

/** Time between two samples, as in Go. */
export const CPU_PERIOD_US = 10_000
/** Mean of the bytes that are allocated between two samples. */
export const HEAP_PERIOD_BYTES = 128 * 1024

/** Returns `file:line` of the source for a position in the bundle, if known. Lines count from 1, columns from 0. */
export type FindSource = (file: string, line: number, column: number) => string | undefined

/** Writes one profile: call `addCpu` or `addHeap`, and then `encode`. */
export class PprofWriter {
  readonly #format: typeof Pprof
  readonly #findSource: FindSource
  readonly #profile: Pprof.Profile
  /** pprof's function IDs, by name and source position. Each function has one pprof location, with the same ID. */
  readonly #ids = new Map<string, number>()

  constructor(format: typeof Pprof, findSource: FindSource, startWallMs: number, durationMs: number) {
    this.#format = format
    this.#findSource = findSource
    const stringTable = new format.StringTable()
    this.#profile = new format.Profile({
      stringTable,
      timeNanos: BigInt(Math.round(startWallMs)) * 1_000_000n,
      durationNanos: Math.round(durationMs * 1e6),
      // Tells pprof not to look for symbols.
      mapping: [{ id: 1, filename: stringTable.dedup('quorate'), hasFunctions: true, hasFilenames: true }],
    })
  }

  *addCpu({ nodes }: Profiler.Profile): Steps<void> {
    const periodNs = CPU_PERIOD_US * 1000
    this.#profile.sampleType = [this.#type('samples', 'count'), this.#type('cpu', 'nanoseconds')]
    this.#profile.periodType = this.#type('cpu', 'nanoseconds')
    this.#profile.period = periodNs
    const byId = new Map(nodes.map((node) => [node.id, node]))
    yield* this.#addTree(
      nodes[0]!,
      ({ children = [] }) =>
        children.map((id) => byId.get(id)!).filter((node) => node.callFrame.functionName !== '(idle)'),
      ({ hitCount = 0 }) => [hitCount, hitCount * periodNs],
    )
  }

  *addHeap({ head }: HeapProfiler.SamplingHeapProfile): Steps<void> {
    this.#profile.sampleType = [this.#type('inuse_space', 'bytes')]
    this.#profile.periodType = this.#type('space', 'bytes')
    this.#profile.period = HEAP_PERIOD_BYTES
    yield* this.#addTree(
      head,
      ({ children }) => children,
      ({ selfSize }) => [selfSize],
    )
  }

  async encode(): Promise<Uint8Array> {
    return promisify(gzip)(await this.#profile.encodeAsync())
  }

  /** Adds a sample for each node below `root` that has values. Stacks begin with the innermost function. */
  *#addTree<Node extends { callFrame: Runtime.CallFrame }>(
    root: Node,
    childrenOf: (node: Node) => Node[],
    valuesOf: (node: Node) => number[],
  ): Steps<void> {
    const pending: [Node, number[]][] = [[root, []]]
    for (let next; (next = pending.pop()) !== undefined;) {
      const [caller, callers] = next
      for (const node of childrenOf(caller)) {
        yield
        const stack = [this.#locationOf(node.callFrame), ...callers]
        const value = valuesOf(node)
        if (value.some((part) => part > 0))
          this.#profile.sample.push(new this.#format.Sample({ locationId: stack, value }))
        pending.push([node, stack])
      }
    }
  }

  #locationOf({ functionName, url, lineNumber, columnNumber }: Runtime.CallFrame): number {
    const key = `${functionName} ${url}:${lineNumber}:${columnNumber}`
    const known = this.#ids.get(key)
    if (known !== undefined) return known
    const id = this.#ids.size + 1
    this.#ids.set(key, id)
    const source = this.#findSource(url, lineNumber + 1, columnNumber) ?? `${url}:${lineNumber + 1}`
    const cut = source.lastIndexOf(':')
    const [file, line] = [source.slice(0, cut), Number(source.slice(cut + 1))]
    const { stringTable, function: functions, location } = this.#profile
    const name = stringTable.dedup(nameOf(functionName, file, line))
    functions.push(new this.#format.Function({ id, name, filename: stringTable.dedup(file), startLine: line }))
    location.push(new this.#format.Location({ id, mappingId: 1, line: [{ functionId: id, line }] }))
    return id
  }

  #type(type: string, unit: string): Pprof.ValueType {
    const { stringTable } = this.#profile
    return new this.#format.ValueType({ type: stringTable.dedup(type), unit: stringTable.dedup(unit) })
  }
}

/** pprof adds up functions of the same name, so each name begins with its module, as Go's do with their package. */
function nameOf(functionName: string, file: string, line: number): string {
  // V8 names a regular expression by its pattern. Hide the pattern, because it may contain a user's key.
  if (functionName.startsWith('RegExp:')) return '(regular expression)'
  if (file === '') return functionName || '(native)'
  return `${file.replace(/^src\/|\.[cm]?[jt]s$/g, '')}.${functionName || `line${line}`}`
}
