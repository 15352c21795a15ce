// Writes a store as etcd's database into the data directory, so that etcd can start as this member; the WAL already has
// etcd's format. The file is written under a temporary name, and replaces an older one only when it is durable.

import { CONSISTENT_INDEX } from '../../core/apply/index.ts'
import { compareBytes } from '../../base/index.ts'
import {
  type BackendSlice,
  type BackendView,
  type FileHandle,
  type FileSystem,
  type PlanDatabaseFile,
  type RowSource,
  replaceFile,
} from '../../env/index.ts'
import { hintsOf } from '../../core/mvcc/index.ts'
import { SLICE_BYTES } from './client-snapshots.ts'
import { planEtcdFile } from './etcd-file.ts'
import { RECEIVED_INDEX } from './stores.ts'

/** Bytes to read from the store at a time when there is no `pause`, because no other work has to run. */
const UNPACED_SLICE_BYTES = 1024 * 1024
/** Bytes between two syncs while the member runs. One large sync at the end would stall WAL syncs for seconds. */
const SYNC_BYTES = 1024 * 1024
/** Bytes between two checks of the free disk space, which other writers may use up meanwhile. */
const CHECK_BYTES = 16 * 1024 * 1024
/** Bytes of an unfinished file that are freed at a time, as in storage/wal/segment-removal.ts. */
const FREED_BYTES = 4 * 1024 * 1024

export interface DatabaseWrite {
  readonly fs: FileSystem
  readonly planFile: PlanDatabaseFile
  readonly freeBytes: (path: string) => Promise<number>
  /** Space that must stay free. Default: 0. */
  readonly reserveBytes?: number
  /** Called after each small slice of work while the member runs; a rejection ends the write. */
  readonly pause?: (() => Promise<void>) | undefined
  /** Called before the first write, once the disk is known to have the space. */
  readonly prepare?: (() => Promise<void>) | undefined
}

export interface WrittenEtcdDatabase {
  readonly path: string
  readonly sizeBytes: number
}

/**
 * Writes the file `name`; durable when it resolves. `rows` must have an applied index, and must not change.
 * @throws Error with path and bytes when the space is short. An older file is then unchanged.
 */
export async function writeDatabaseForEtcd(
  { fs, planFile, freeBytes, reserveBytes = 0, pause, prepare }: DatabaseWrite,
  snapDir: string,
  rows: Omit<BackendView, 'close'>,
  name = 'db',
): Promise<WrittenEtcdDatabase> {
  // If a crash leaves the temporary file, both etcd and quorate remove it at their next start (`isSnapTemporary`).
  const [path, temporary] = [`${snapDir}/${name}`, `${snapDir}/tmp-${name}`]
  const sliceBytes = pause === undefined ? UNPACED_SLICE_BYTES : SLICE_BYTES
  const { pages, sizeBytes } = await planEtcdFile(rows, planFile, sliceBytes, pause ?? (async () => undefined))
  const checkSpace = async (writtenBytes: number): Promise<void> => {
    const free = (await freeBytes(snapDir)) + writtenBytes
    if (free >= sizeBytes + reserveBytes) return
    const reserve = reserveBytes === 0 ? '' : `, and ${reserveBytes} bytes must stay free for the log`
    throw new Error(`${path} needs ${sizeBytes} bytes${reserve}, but the disk has ${free} bytes free`)
  }
  await fs.makeDirectory(snapDir)
  await fs.remove(temporary)
  await checkSpace(0)
  await prepare?.()
  const write = async (file: FileHandle): Promise<void> => {
    try {
      let position = 0
      for await (const bytes of pages) {
        await file.write(bytes, position)
        position += bytes.length
        const hasPassed = (stepBytes: number): boolean => position % stepBytes < bytes.length
        if (pause !== undefined && hasPassed(SYNC_BYTES)) await file.syncData()
        if (hasPassed(CHECK_BYTES)) await checkSpace(position)
      }
    } catch (error) {
      // If this fails too, removing the file frees the rest.
      await empty(file).catch(() => undefined)
      throw error
    }
  }
  await replaceFile(fs, path, write, temporary)
  return { path, sizeBytes }
}

async function empty(file: FileHandle): Promise<void> {
  for (let left = (await file.sizeBytes()) - FREED_BYTES; left > 0; left -= FREED_BYTES) await file.truncate(left)
}

/** Presents a received store as it will be after `completeStore`: with its applied index under the regular key. */
export function asCompletedStore(received: RowSource): RowSource {
  async function* meta(slices: AsyncIterable<BackendSlice>): AsyncGenerator<BackendSlice> {
    const rows: BackendSlice[number][] = []
    for await (const slice of slices) {
      for (const { key, value } of slice) rows.push({ key: RECEIVED_INDEX.equals(key) ? CONSISTENT_INDEX : key, value })
    }
    yield rows.sort((a, b) => compareBytes(a.key, b.key))
  }
  return {
    scan: (bucket, lo, hi, sliceBytes) => {
      const slices = received.scan(bucket, lo, hi, sliceBytes)
      return bucket === 'meta' ? meta(slices) : slices
    },
    hints: () => hintsOf(received),
  }
}
