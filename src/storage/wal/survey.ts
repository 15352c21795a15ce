// Salvages the identity and the peer URLs from a corrupt log and its snapshots.

import type { FileSystem } from '../../env/index.js'
import { MalformedMember, MalformedMessage, decodeMemberJson, raftpb } from '../../proto/index.js'
import { listSnapFiles, readSnapFile } from '../snap/snap-directory.js'
import { decodeV2Store } from '../snap/v2-store.js'
import { MalformedRecord, WalCorrupt } from '../format/errors.js'
import { RecordType } from './frame.js'
import { type Metadata, decodeEntry, decodeMetadata } from '../format/messages.js'
import { type SegmentName, segmentsFrom, segmentsOf } from '../format/segment-name.js'
import { readSegment } from './segment-reader.js'

export interface LogSurvey {
  /** Ids of member and cluster; undefined when no segment has an intact head. */
  readonly identity: Metadata | undefined
  /** Peer URLs of past and present members, this one included; newest first. */
  readonly peerUrls: readonly string[]
}

/** Reads each file up to its first corruption; of the segments only those that the newest good snapshot needs. */
export async function surveyLog(fs: FileSystem, directory: string, snapDirectory: string): Promise<LogSurvey> {
  let identity: Metadata | undefined
  const urls: string[] = []
  const visitor = {
    visit: (type: number, bytes: Uint8Array, start: number, end: number): void => {
      if (type === RecordType.metadata) identity ??= decodeMetadata(bytes.subarray(start, end))
      if (type === RecordType.entry) urls.unshift(...urlsOfChange(decodeEntry(bytes, start, end)))
    },
  }
  let snapshotIndex = 0
  for (const { name, index } of (await listSnapFiles(fs, snapDirectory)).reverse()) {
    const snapshot = await tolerant(async () =>
      decodeV2Store((await readSnapFile(fs, `${snapDirectory}/${name}`)).data),
    )
    if (snapshot === undefined || snapshot.members.length === 0) continue
    urls.unshift(...snapshot.members.flatMap(({ peerUrls }) => peerUrls))
    snapshotIndex = index
  }
  const read = ({ name }: SegmentName): Promise<unknown> =>
    tolerant(() => readSegment(fs, `${directory}/${name}`, true, 0, visitor))
  const segments = segmentsOf(await fs.list(directory))
  for (const segment of segmentsFrom(segments, snapshotIndex)) await read(segment)
  for (const segment of segments) if (identity === undefined) await read(segment)
  return { identity, peerUrls: [...new Set(urls)] }
}

function urlsOfChange({ type, data }: raftpb.Entry): readonly string[] {
  if (type !== raftpb.EntryType.EntryConfChange) return []
  const { context } = raftpb.ConfChangeCodec.decode(data, 0, data.length)
  return context.length === 0 ? [] : decodeMemberJson(Buffer.from(context).toString()).peerUrls
}

/** Returns undefined for malformed bytes. */
async function tolerant<T>(read: () => Promise<T>): Promise<T | undefined> {
  try {
    return await read()
  } catch (error) {
    const isCorruption = [WalCorrupt, MalformedRecord, MalformedMessage, MalformedMember].some(
      (kind) => error instanceof kind,
    )
    if (isCorruption) return undefined
    throw error
  }
}
