// Lists the lines of the mutated files that this process has not run.
import { Session } from 'node:inspector/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { RanLines } from '../coverage/lines.mjs'
import { printReport } from '../coverage/report.mjs'
import { root } from '../test/suites.mjs'
import { sources } from './sites.mjs'

/** Call it before the product is imported. Resolves with the function that prints the list. */
export async function measureCoverage() {
  const session = new Session()
  session.connect()
  await session.post('Profiler.enable')
  await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
  return async () => {
    const { result } = await session.post('Profiler.takePreciseCoverage')
    const paths = new Set(sources().map((source) => join(root, source)))
    const ran = new RanLines()
    for (const { url, functions } of result) {
      if (!url.startsWith('file:') || !paths.has(fileURLToPath(url))) continue
      const ranges = functions.flatMap((each) => each.ranges)
      const flat = ranges.flatMap(({ startOffset, endOffset, count }) => [startOffset, endOffset, Math.sign(count)])
      ran.add([[fileURLToPath(url), flat]])
    }
    printReport(ran.bySource, sources())
  }
}
