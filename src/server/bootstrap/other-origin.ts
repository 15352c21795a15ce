// Keeps a member down that has bootstrapped alone, in the place of the first member of a restored cluster. It has a
// quorum by itself, so after each restart it would take writes until the others reach it again.

import { ORIGIN_RUNBOOK } from '../../base/index.js'
import type { FileSystem } from '../../env/index.js'
import { OTHER_ORIGIN_FILE } from '../../storage/index.js'

/** Durable when it resolves. The file is empty, so it needs no block of a full disk. */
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
