import { join } from 'node:path'
import t from 'tap'
import { type ClusterId, type MemberId, index, term } from '../../base/index.ts'
import { type LogEntry, silentLogger } from '../../env/index.ts'
import { nodeFileSystem } from '../../host/index.ts'
import { createWal, openWal } from './open.ts'
import type { Wal } from './wal.ts'
import { seededRandom } from '#support/base.ts'
import { temporaryDirectory } from '#support/host.ts'

t.test(
  'reads the last version of each entry across spans and segments, also of one term and after a restart',
  async (t) => {
    const [fs, root, random] = [nodeFileSystem(), temporaryDirectory(t), seededRandom()]
    const [dir, snap] = [join(root, 'wal'), join(root, 'snap')]
    const options = { clock: { monotonicMs: () => 0 }, logger: silentLogger, segmentBytes: 4 << 20 }
    const wal = await createWal(fs, dir, snap, { memberId: 1n as MemberId, clusterId: 2n as ClusterId }, options)
    const model: LogEntry[] = []
    for (let batch = 0; batch < 30; batch++) {
      if (batch % 3 === 2) model.length -= random.below(Math.min(model.length, 5000))
      const [count, size] = random.pick([
        [3000, 4],
        [5, 100_000],
        [1, 1_100_000],
      ] as const)
      const data = Buffer.alloc(size, batch)
      const entries = Array.from({ length: count }, (_, i) => ({
        type: 0,
        term: term(1),
        index: index(model.length + i + 1),
        data,
      }))
      model.push(...entries)
      await wal.append(undefined, entries)
    }
    const textOf = (entries: readonly LogEntry[]): string =>
      entries.map(({ index, data }) => `${index} ${data[0]} ${data.length}`).join()
    const check = async (log: Wal): Promise<void> => {
      const found: LogEntry[] = []
      for (let reads = 0; found.length < model.length && reads < 100; reads++) {
        const entries = await log.read(index(found.length + 1))
        if (entries.length > 4096) t.fail(`${entries.length} entries in one read`)
        found.push(...entries.slice(0, 3000))
      }
      t.ok(textOf(found) === textOf(model))
      await log.close()
    }
    await check(wal)
    await check((await openWal(fs, dir, snap, options)).wal)
  },
)
