// Runs the first steps of a start, those on the data directory alone, with stores that are not in its file system.
import { EMPTY_BYTES, equalBytes } from '#src/base/index.ts'
import { type BackendDirectories, type FileSystem, type StoreDirectory, silentLogger } from '#src/env/index.ts'
import type { EtcdDirectory } from '#src/server/import/index.ts'
import type { DiskParts } from '#src/server/bootstrap/data-dir.ts'
import { type DiskStep, type StartSettings, plannedStep } from '#src/server/bootstrap/plan.ts'
import { runDiskStep } from '#src/server/bootstrap/steps/disk.ts'
import { surveyDirectory } from '#src/server/bootstrap/survey.ts'
import { NO_ROW_TOTALS, type LeafRow } from '#src/storage/index.ts'

/** Resolves when the data could be opened or a cluster bootstrapped. Rejects with a refusal. */
export async function runDiskSteps(
  directory: EtcdDirectory,
  fs: FileSystem,
  directories: BackendDirectories,
  options: Partial<DiskParts> = {},
): Promise<void> {
  const settings: StartSettings = {
    ...directory,
    initialClusterState: 'new',
    forceNewCluster: false,
    selfHealing: false,
    hasKeys: false,
    restores: false,
    canBeReplaced: false,
    nowMs: 0,
  }
  const parts: DiskParts = {
    fs,
    directories,
    logger: silentLogger,
    clock: { monotonicMs: () => 0 },
    learnersMax: 1,
    encryption: undefined,
    keepsDatabase: false,
    logReaches: async () => false,
    onProgress: () => undefined,
    ...options,
  }
  const surveyStore = async (dir: StoreDirectory) => {
    if (!(await directories.list()).includes(dir)) return undefined
    const backend = await directories.open(dir)
    const rows: LeafRow[] = []
    for await (const slice of backend.scan('meta', EMPTY_BYTES, undefined)) rows.push(...slice)
    await backend.close()
    const meta = (key: Uint8Array) => rows.find((row) => equalBytes(row.key, key))?.value
    return { format: 3, needsUpgrade: false, isSealed: false, meta, rowTotals: NO_ROW_TOTALS }
  }
  for (let isImported = false; ;) {
    const survey = await surveyDirectory(directory, { fs, encryption: undefined, surveyStore })
    const step = plannedStep(settings, survey, { isImported })
    if (step.kind === 'refuse') throw step.error
    if (step.kind === 'open' || step.kind === 'bootstrap') return
    await runDiskStep(step as DiskStep, survey, directory, parts)
    isImported ||= step.kind === 'import'
  }
}
