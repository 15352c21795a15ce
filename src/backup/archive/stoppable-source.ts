// Lets a restore be aborted in every step, since all of them read the archive.

import { setMaxListeners } from 'node:events'
import type { ArchiveReader, ArchiveSource } from './store.js'

/** After `signal` aborts, every call fails with its reason, calls under way too. */
export const stoppableSource = (source: ArchiveSource, signal: AbortSignal): ArchiveSource => {
  // Each fetched or open file adds a listener.
  setMaxListeners(0, signal)
  return {
    place: source.place,
    logAgeMaxMs: source.logAgeMaxMs,
    aheadBytesMax: source.aheadBytesMax,
    list: () => orStopped(source.list(), signal),
    open: async (name, bytesMax) => {
      const opening = source.open(name, bytesMax)
      try {
        return stoppableReader(await orStopped(opening, signal), signal)
      } catch (error) {
        void opening.then((reader) => reader.close()).catch(() => undefined)
        throw error
      }
    },
  }
}

const stoppableReader = (reader: ArchiveReader, signal: AbortSignal): ArchiveReader => ({
  ...reader,
  read: (position, length) => orStopped(reader.read(position, length), signal),
  close: () => reader.close(),
})

const orStopped = <T>(work: Promise<T>, signal: AbortSignal): Promise<T> =>
  new Promise((resolve, reject) => {
    const stop = (): void => reject(signal.reason as Error)
    signal.addEventListener('abort', stop)
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', stop))
    if (signal.aborted) stop()
  })
