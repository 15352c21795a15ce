// The newest state of an archive, with which a new cluster begins (--quorate-restore-from).

import { createHash } from 'node:crypto'
import { Archive, type ArchiveStore, openMoment, SealedStore } from '../../backup/index.js'
import { bumpedState, saveSnapshot } from '../../offline/index.js'
import type { Archives } from '../../server/index.js'
import { planSnapshotFile } from '../../storage/index.js'
import { keysIn } from '../cli/encryption-keys.js'
import { fileError } from '../cli/file-error.js'
import { openArchive, withoutSlash } from './place.js'
import { partsOf } from './restore.js'

/** More revisions than clients can have seen after the archive's last one: the number in etcd's manual. */
const BUMP = 1_000_000_000

export const newestStates: Archives = {
  contentOf: (from) =>
    withStore(from, async (store) => {
      const texts = (await store.list()).map(({ name, sizeBytes }) => `${name} ${sizeBytes}\n`).sort()
      return texts.length === 0 ? '' : createHash('sha256').update(texts.join('')).digest('hex')
    }),
  saveNewest: (from, keyFile, path, { fs, logger }) =>
    withStore(from, async (store) => {
      const moment = await openMoment({
        archive: await Archive.open(new SealedStore(store, await keysIn(keyFile))),
        target: { kind: 'newest' },
        bumpRevision: BUMP,
        onDamage: (error) => logger.warn('damaged snapshot, taking an older one', { error }),
      })
      try {
        const { buckets } = bumpedState(moment.state, BUMP)
        await saveSnapshot(fs, path, partsOf(await planSnapshotFile(buckets)))
        return moment.revision
      } finally {
        await moment.close()
      }
    }),
}

const withStore = async <T>(from: string, use: (store: ArchiveStore) => Promise<T>): Promise<T> => {
  let store: ArchiveStore | undefined
  try {
    store = await openArchive('quorate-restore-from', withoutSlash(from))
    return await use(store)
  } catch (error) {
    throw fileError(error, from)
  } finally {
    store?.close?.()
  }
}
