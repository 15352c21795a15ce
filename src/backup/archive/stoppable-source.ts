// Lets a restore be aborted in every step, since all of them read the archive.

import { setMaxListeners } from 'node:events'
import { untilAborted } from '../../base/index.ts'
import type { ArchiveReader, ArchiveSource } from './store.ts'

/** After `signal` aborts, every call fails with its reason, calls in flight too. */
export const stoppableSource = (source: ArchiveSource, signal: AbortSignal): ArchiveSource => {
  // Each call in flight adds a listener to the signal, so turn off Node.js's warning about too many listeners.
  setMaxListeners(0, signal)
  return {
    location: source.location,
    logAgeMaxMs: source.logAgeMaxMs,
    aheadBytesMax: source.aheadBytesMax,
    list: () => untilAborted(signal, source.list()),
    open: async (name, bytesMax) => {
      const opening = source.open(name, bytesMax)
      try {
        return stoppableReader(await untilAborted(signal, opening), signal)
      } catch (error) {
        void opening.then((reader) => reader.close()).catch(() => undefined)
        throw error
      }
    },
  }
}

const stoppableReader = (reader: ArchiveReader, signal: AbortSignal): ArchiveReader => ({
  ...reader,
  read: (position, length) => untilAborted(signal, reader.read(position, length)),
  close: () => reader.close(),
})
