// Joins Node.js, the bundle and the addons of one architecture into the executable.
import { readFileSync, writeFileSync } from 'node:fs'
import { applicationOf } from './application.mjs'
import { executableOf } from './elf.mjs'
import { SPARE_FLAG, entryCode } from './entry-code.mjs'

/** `node` and `addons` are those of `arch` (inputs.mjs), `ownNode` runs on this machine, and `work` is a directory. */
export function writeExecutable(path, { arch, bundle, node, addons, ownNode, work }) {
  const blob = applicationOf(bundle, addons, ownNode.program, work)
  const parts = executableOf(readFileSync(node.program), blob, (next, distanceTo) =>
    entryCode(arch, { count: addons.length, spareFlag: distanceTo(SPARE_FLAG), next }),
  )
  writeFileSync(path, Buffer.concat(parts), { mode: 0o755 })
}
