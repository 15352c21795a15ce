// Builds this machine's executable at the given path, as dist.mjs does for the archive, unless it is up to date.
import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { addonsFor, nodeFor } from '../executable/inputs.mjs'
import { writeExecutable } from '../executable/program.mjs'
import { root } from './suites.mjs'

const path = process.argv[2]
const [bundle, scripts] = [join(root, 'bundle'), join(root, 'scripts/executable')]
const sources = [join(bundle, 'build.json'), ...readdirSync(scripts).map((name) => join(scripts, name))]
const timeOf = (file) => statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0

if (sources.some((source) => timeOf(source) >= timeOf(path))) {
  mkdirSync(dirname(path), { recursive: true })
  const work = mkdtempSync(`${path}-`)
  try {
    const { arch } = process
    const node = nodeFor(arch, work)
    writeExecutable(join(work, 'new'), { arch, bundle, node, addons: addonsFor(arch, work), ownNode: node, work })
    // The old one may be running.
    renameSync(join(work, 'new'), path)
  } finally {
    rmSync(work, { recursive: true })
  }
}
