// Stops a member from starting again if it has bootstrapped an empty cluster of one, although a restored cluster lists
// it. That happens when the first member of that cluster loses its data. It has a quorum by itself, so after each
// restart it would accept writes until the other members reach it.

import { ORIGIN_RUNBOOK } from '../../base/index.js'
import type { FileSystem } from '../../env/index.js'
import { OTHER_ORIGIN_FILE } from '../../storage/index.js'

/** Durably creates the marker file that blocks later starts. It is empty, so this works on a full disk too. */
export async function recordOtherOrigin(fs: FileSystem, memberDir: string): Promise<void> {
  const path = `${memberDir}/${OTHER_ORIGIN_FILE}`
  if (!(await fs.exists(path))) await (await fs.open(path, 'create')).close()
  await fs.syncDirectory(memberDir)
}

export const otherOriginRefusal = (memberDir: string): Error =>
  new Error(
    'different origins: this member began empty and alone, but a restored cluster lists it, so it seems to have lost its ' +
      'data. Move its data directory and the files in any --wal-dir away, and keep them: they hold the writes that it has ' +
      'taken since. Then start it with all members in --initial-cluster, and with --initial-cluster-state=join, or ' +
      'existing if it is one of two voters. To continue with its present data instead, stop the restored members, and ' +
      `delete ${memberDir}/${OTHER_ORIGIN_FILE} (${ORIGIN_RUNBOOK})`,
  )
