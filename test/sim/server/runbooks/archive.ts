// docs/operating/backup.md: a real archiver follows the cluster through its faults, and the operator restores its newest
// state.

import { Archive, Archiver, DirectoryStore, openPointInTime } from '#src/backup/archive/index.ts'
import { asSnapshotStream, saveSnapshot } from '#src/backup/snapshot/index.ts'
import { Endpoints, type Link, type LinkOptions, type ServiceName } from '#src/client/index.ts'
import { noMetrics, silentLogger } from '#src/env/index.ts'
import { planSnapshotFile } from '#src/storage/index.ts'
import { ProcessClock } from '../../client/clock.ts'
import { Client, type Rpc } from '../client.ts'
import { Disks } from '../disks.ts'
import { archiveBesideForeignFiles } from '../foreign-files.ts'
import type { Machine } from '../machine.ts'
import type { Operator } from '../operator.ts'
import { restore } from './restore.ts'

export async function restoreArchive(op: Operator): Promise<void> {
  const { world } = op
  const clock = new ProcessClock(world.timeline)
  const { fs } = new Disks(world.random.fork(), Infinity, false).mount(clock)
  const shared = archiveBesideForeignFiles(world, fs, '/archive')
  const store = new DirectoryStore({ fs: shared, path: '/archive', writer: '0000000a' })
  await store.prepare()
  const client = new Client(world, clock, 'archiver')
  const reach = (): Endpoints =>
    new Endpoints(
      world.machines.map(({ host }) => `http://${host}:2379`),
      {
        clock,
        stayAwake: () => () => undefined,
        dialTimeoutMs: 2000,
        timeoutMs: Infinity,
        linkTo: (url) =>
          linkOf(
            client,
            url,
            world.machines.find(({ host }) => url.includes(`${host}:`))!,
          ),
      },
    )
  const archiver = new Archiver({
    store,
    encrypts: false,
    clock,
    logger: silentLogger,
    metrics: noMetrics,
    writer: '0000000a',
    newTimeline: () => world.nextId().toString(16).padStart(8, '0'),
    endpoints: { watch: reach(), fulls: reach() },
    fullEveryMs: world.random.pick([5000, 3_600_000]),
    keepMs: 0,
    syncIntervalMs: 100,
    leaseIntervalMs: 1000,
  })
  await archiver.open()
  await op.dawdle()
  let keptRevision: number | undefined
  await op.until('a revision to archive', async () => (keptRevision = await op.recorded(op.anyVoter)) !== undefined)
  const open = async () =>
    openPointInTime({
      archive: await Archive.open(store),
      target: { kind: 'newest' },
      bumpRevision: 0,
      onCorruption: (error) => world.violate('lost write', error.message),
    })
  await op.until(`the archive to reach revision ${keptRevision}`, async () => {
    const point = await open().catch(() => undefined)
    await point?.close()
    return point !== undefined && point.revision >= keptRevision!
  })
  await archiver.close()
  const point = await open()
  await saveSnapshot(fs, '/state.db', asSnapshotStream(await planSnapshotFile(point.state.buckets)))
  await point.close()
  const file = await fs.readFile('/state.db')
  clock.end()
  world.network.release(clock)
  await op.until('the recorder', () => world.ledger.revision >= point.revision)
  world.count('runbook: archive')
  await restore(op, { file, ...world.ledger.heritage(point.revision) })
}

/** Returns the calls that the archiver makes, on a simulated connection. */
function linkOf(client: Client, endpoint: string, to: Machine): Link {
  const rpcOf = (service: ServiceName, method: Rpc<unknown, unknown>['method']) => ({
    path: `/${service.name}/${method.name}`,
    method,
  })
  type Call = Parameters<(...all: [...Parameters<typeof rpcOf>, unknown, LinkOptions]) => void>
  async function* stream(
    ...[service, method, request, { timeoutMs = Infinity, signal }]: Call
  ): AsyncGenerator<unknown> {
    const responses: unknown[] = []
    let [wake, cancel] = [(): void => undefined, (): void => undefined]
    const until = new Promise<void>((resolve) => (cancel = resolve))
    if (signal?.aborted === true) cancel()
    signal?.addEventListener('abort', cancel)
    let end: string | undefined
    const onMessage = (response: unknown): boolean => (responses.push(response), wake(), true)
    void client
      .stream(to, rpcOf(service, method), request, { patienceMs: Math.min(timeoutMs, 20_000), until }, onMessage)
      .then((reason) => ((end = reason), wake()))
    try {
      while (end === undefined || responses.length > 0) {
        if (responses.length > 0) yield responses.shift()
        else await new Promise<void>((resolve) => (wake = resolve))
      }
      if (end !== '') throw new Error(end)
    } finally {
      signal?.removeEventListener('abort', cancel)
      cancel()
    }
  }
  const unary = async (...call: Call): Promise<unknown> => {
    for await (const response of stream(...call)) return response
    throw new Error('no response')
  }
  return { endpoint, unary, stream, close: () => undefined } as unknown as Link
}
