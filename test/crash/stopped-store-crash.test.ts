// The defragmentation of a stopped member, on a disk that loses power at each of its operations.
//
// Runs: computing
import t from 'tap'
import { defragmentStoppedMember, hashStoppedMember } from '#src/backup/snapshot/index.ts'
import { offlineLoadOptions } from '#src/backup/snapshot/verify.ts'
import { NO_LEASE, index, keyOf, term } from '#src/base/index.ts'
import { collectBatch } from '#src/core/apply/index.ts'
import { hintOf } from '#src/core/mvcc/index.ts'
import { silentLogger } from '#src/env/index.ts'
import { appliedIndexOf, loadState } from '#src/member/index.ts'
import { openDiskStore } from '#src/storage/index.ts'
import { seededRandom } from '#support/base.ts'
import { quickClock } from '#support/env.ts'
import { simCatalogues } from '../support/sim-catalogues.ts'
import { SimFileSystem, untilCrash } from '../support/sim-file-system.ts'

const APPLIED = { index: index(77), term: term(2) }

/** Returns a member that was stopped when it had just begun to compact three of four values away. */
async function stoppedMember(crashAt: number) {
  const values = seededRandom()
  const options = { random: seededRandom().fork(crashAt), crashAt: Infinity }
  const fs = new SimFileSystem(options)
  const parts = { fs, clock: quickClock(), fileBytes: 16 * 1024, openCatalogue: simCatalogues(fs) }
  const open = () => openDiskStore('/member/store', { ...parts, logger: silentLogger, hintOf })
  await fs.makeDirectory('/member/store')
  const backend = await open()
  const { store, rows } = await loadState(backend, offlineLoadOptions(parts.clock, 1, t.threw.bind(t)))
  for (let i = 1; i <= 48; i++) {
    const txn = store.beginWrite()
    txn.put(keyOf(Buffer.from(i % 4 === 0 ? `kept${i}` : 'replaced')), values.bytes(1000), NO_LEASE)
    txn.end()
    if (i === 48) store.compact(store.revision)
    if (i % 12 !== 0) continue
    const batch = collectBatch({ applied: APPLIED }, store, rows)
    await backend.write(batch.rows)
    store.flushed(batch.token)
  }
  const hash = await store.hashKv(0)
  await store.close()
  await backend.close()
  options.crashAt = fs.operations + crashAt
  return { member: { ...parts, dataDir: '', keys: [], lockWaitMs: 0 }, hash, open, random: options.random }
}

t.test('after a crash the state is the same, and a second run frees the space', async (t) => {
  let crashAt = 1
  for (let isDone = false; !isDone; crashAt++) {
    const { member, hash, open, random } = await stoppedMember(crashAt)
    const { fs } = member
    const bytesBefore = fs.usedBytes
    isDone = await untilCrash(defragmentStoppedMember(member))
    fs.crash({ random })
    const afterCrash = await hashStoppedMember(member, 0)
    await defragmentStoppedMember(member)
    const backend = await open()
    const found = [
      afterCrash,
      await hashStoppedMember(member, 0),
      appliedIndexOf(backend),
      fs.usedBytes < bytesBefore / 2,
    ]
    await backend.close()
    t.same(found, [hash, hash, APPLIED.index, true], `crash at operation ${crashAt}`)
  }
  t.ok(crashAt > 10, 'it was interrupted in many places')
})
