// The cluster version that a member holds, in `member/held-version` (src/member/cluster/held-version.ts).

import type { FileSystem } from '../env/index.js'
import type { VersionMark } from '../member/index.js'
import { writeWhole } from '../storage/index.js'

const NAME = 'held-version'

/** `folder` is that of the member. */
export async function openVersionMark(fs: FileSystem, folder: string): Promise<VersionMark> {
  const path = `${folder}/${NAME}`
  const text = (await fs.exists(path))
    ? Buffer.from(await fs.readFile(path))
        .toString()
        .trim()
    : ''
  return {
    // Damage ends the hold here; the other members still hold it.
    version: /^\d+\.\d+\.\d+$/.test(text) ? text : undefined,
    save: (version) => writeWhole(fs, folder, NAME, `${version}\n`),
  }
}
