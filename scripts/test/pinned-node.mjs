// The Node.js of the executable, for work that only computes: simulations and lint. Its V8 needs less time for them
// than that of Node.js 20, and is the one that users of the executable run.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { nodeFor } from '../executable/inputs.mjs'
import { root } from './suites.mjs'

const FLAGS = [
  // Simulated disks allocate many buffers, and by default each 64 MiB of them start a full collection.
  '--external-memory-accounted-in-global-limit',
  '--initial-old-space-size=256',
  '--min-semi-space-size=16',
  // Ten times the default: in a short run, the last optimisation of most functions costs more than it gains.
  '--invocation-count-for-turbofan=30000',
]

/** Returns the program and its flags. The first call unpacks it. */
export function pinnedNode() {
  const { version } = JSON.parse(readFileSync(join(root, 'scripts/executable/node.json'), 'utf8'))
  const directory = join(root, `dist-test/node-${version}`)
  const path = join(directory, 'node')
  if (!existsSync(path)) {
    mkdirSync(directory, { recursive: true })
    const work = mkdtempSync(`${path}-`)
    try {
      renameSync(nodeFor(process.arch, work).program, path)
    } finally {
      rmSync(work, { recursive: true })
    }
  }
  return [path, ...FLAGS]
}
