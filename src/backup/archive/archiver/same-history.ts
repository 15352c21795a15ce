// Decides whether two timelines come from the same cluster, as they do when two archivers start together and each
// begins its own. The cluster ID alone proves nothing: clusters with equal flags have equal IDs.

import { crc32c } from '@node-rs/crc32'
import type { Archive } from '../archive.js'
import { readRevisionRun } from '../log-scan.js'
import type { Timeline } from '../names.js'

/**
 * Compares the cluster IDs, and the changes of the newest revision that both timelines have reached. If one has logged
 * no such change, they must end at the same revision.
 * @throws if a log cannot be read
 */
export async function haveSameHistory(archive: Archive, a: Timeline, b: Timeline): Promise<boolean> {
  if ((await clusterOf(archive, a)) !== (await clusterOf(archive, b))) return false
  const ends = [(await archive.endOf(a)).revision, (await archive.endOf(b)).revision]
  const revision = Math.min(...ends)
  const digests = [await digestAt(archive, a, revision), await digestAt(archive, b, revision)]
  return digests.includes(undefined) ? ends[0] === ends[1] : digests[0] === digests[1]
}

/** Returns the cluster ID of a timeline. Looks at all recent logs, since the newest may still be empty. */
const clusterOf = async (archive: Archive, timeline: Timeline): Promise<string | undefined> =>
  (await archive.scanAll(archive.logsUntil(timeline, Infinity))).find(({ cluster }) => cluster !== undefined)?.cluster

async function digestAt(archive: Archive, { logs }: Timeline, revision: number): Promise<number | undefined> {
  const log = logs.findLast(({ after }) => after < revision)
  if (log === undefined) return undefined
  const run = (await archive.scan(log)).runs.find(({ after, to }) => after < revision && revision <= to)
  if (run === undefined) return undefined
  const reader = await archive.store.open(log.name)
  try {
    let digest = 0
    for await (const changes of readRevisionRun(reader, run, revision - 1, revision, [])) {
      for (const { keyValue } of changes) digest = crc32c(keyValue, digest)
    }
    return digest
  } finally {
    await reader.close()
  }
}
