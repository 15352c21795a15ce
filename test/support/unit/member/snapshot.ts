// Test helpers for this directory and for crash tests: the two slots of a store in memory, and snapshots in wire
// format.

import { type ClusterId, type Index, index, term } from '#src/base/index.ts'
import type { Backend, BackendDirectories, BackendRow, BackendView, StoreDirectory } from '#src/env/index.ts'
import { raftpb } from '#src/proto/index.ts'
import { encodeRows } from '#src/member/snapshot/row-stream.ts'

/** Keeps the rows of a slot after its backend is closed; `steps` lists the operations. */
export class MemoryDirectories<B extends Backend> implements BackendDirectories {
  readonly slots = new Map<StoreDirectory, B>()
  readonly steps: string[] = []
  readonly #newBackend: () => B

  constructor(newBackend: () => B) {
    this.#newBackend = newBackend
  }

  async list(): Promise<StoreDirectory[]> {
    return [...this.slots.keys()].sort()
  }

  async open(directory: StoreDirectory): Promise<Backend> {
    const backend = this.slots.get(directory) ?? this.#newBackend()
    this.slots.set(directory, backend)
    this.steps.push(`open ${directory}`)
    return Object.assign(backend, { close: async () => void this.steps.push(`close ${directory}`) })
  }

  async sync(directory: StoreDirectory): Promise<void> {
    this.steps.push(`sync ${directory}`)
  }

  async setAside(directory: StoreDirectory): Promise<void> {
    this.steps.push(`set ${directory} aside`)
    this.slots.delete(directory)
  }

  async remove(directory: StoreDirectory): Promise<void> {
    this.steps.push(`remove ${directory}`)
    this.slots.delete(directory)
  }
}

const uint64 = (value: number): Uint8Array => {
  const bytes = Buffer.alloc(8)
  bytes.writeBigUInt64BE(BigInt(value))
  return bytes
}

/** Rows of a store that record its applied index and term. */
export const appliedRows = (at: Index, atTerm: number): BackendRow[] => [
  { bucket: 'meta', key: Buffer.from('consistent_index'), value: uint64(at) },
  { bucket: 'meta', key: Buffer.from('term'), value: uint64(atTerm) },
]

export const snapshotMessageAt = (at: number, atTerm: number): raftpb.Message => {
  const message = new raftpb.Message()
  message.snapshot = new raftpb.Snapshot()
  message.snapshot.metadata = new raftpb.SnapshotMetadata()
  message.snapshot.metadata.index = index(at)
  message.snapshot.metadata.term = term(atTerm)
  return message
}

/** Encodes a store with `rows`, none of which is a deletion, and returns the chunks. */
export const chunksOf = async (
  rows: readonly BackendRow[],
  clusterId: ClusterId,
  at: number,
  atTerm: number,
): Promise<Uint8Array[]> => {
  const view: BackendView = {
    scan: async function* (bucket) {
      yield rows.filter((row) => row.bucket === bucket).map(({ key, value }) => ({ key, value: value! }))
    },
    close: async () => undefined,
  }
  const chunks: Uint8Array[] = []
  const header = { clusterId, index: index(at), term: term(atTerm) }
  for await (const chunk of encodeRows(view, header)) chunks.push(Uint8Array.from(chunk))
  return chunks
}
