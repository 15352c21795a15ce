// A cluster advertises a URL that leads to an unrelated server with the same IDs, as localhost does behind a tunnel.

import t from 'tap'
import { Archive, DirectoryStore, openPointInTime } from '#src/backup/archive/index.ts'
import { nodeFileSystem } from '#src/host/index.ts'
import { seededRandom } from '#support/base.ts'
import { freePort } from '../../support/ports.ts'
import type { Server } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Archivers } from './archivers.ts'
import { readState } from './state.ts'

const put = async ({ url }: Server, key: string): Promise<unknown> =>
  (await fetch(`${url}/v3/kv/put`, { method: 'POST', body: JSON.stringify({ key: btoa(key) }) })).json()

t.test('takes neither changes nor snapshots from it, and waits for its own cluster', async (t) => {
  const workbench = new Workbench(t)
  const other = await workbench.start()
  const own = await workbench.start(other.kind, { flags: [`--advertise-client-urls=${other.url}`] })
  await Promise.all([put(other, 'other'), put(own, 'before')])
  const metrics = `127.0.0.1:${await freePort()}`
  const flags = [`--metrics-listen=${metrics}`, '--full-every=1s']
  const archivers = new Archivers(workbench, own.endpoint, seededRandom(1), flags)
  const until = (what: string, holds: () => boolean | Promise<boolean>) =>
    waitFor(what, holds, { intervalMs: 100, detail: () => archivers.log })
  const readiness = async (): Promise<string> => (await fetch(`http://${metrics}/readyz`)).text()
  const open = () => Archive.open(new DirectoryStore({ fs: nodeFileSystem(), path: archivers.directory }))
  archivers.start()
  await until('a snapshot', () => archivers.log.includes('saved a full snapshot') && archivers.log.includes(other.url))

  await own.kill()
  await until('the refusal of the watch', async () => /^http:.*another cluster.*--endpoints/m.test(await readiness()))
  await until('the refusal of a snapshot', async () => /full snapshot: .*another cluster/.test(await readiness()))
  await own.restart()
  await put(own, 'after')
  await until('a new snapshot', async () => (await open()).timelines[0]!.fulls.at(-1)!.revision === 3)
  await until('health', async () => (await readiness()) === 'ok\n')
  await archivers.stop()

  const archive = await open()
  t.equal(archive.timelines.length, 1)
  for (const [revision, keys] of [[2, ['before']] as const, [3, ['before', 'after']] as const]) {
    const target = { kind: 'revision', revision } as const
    const point = await openPointInTime({ archive, target, bumpRevision: 0, onCorruption: (error) => t.error(error) })
    t.same([...(await readState(point.state)).keys.keys()], keys)
    await point.close()
  }
})
