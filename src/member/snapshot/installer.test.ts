import t from 'tap'
import { index, term } from '../../base/index.ts'
import { silentLogger } from '../../env/index.ts'
import { IndexRebuilder } from '../../core/mvcc/index.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { rejects } from '#support/match.ts'
import type { LoadedState } from '../state/load-state.ts'
import { SnapshotInstallation } from './installation.ts'
import { PeerSnapshotInstaller } from './installer.ts'
import { SwitchedBackend } from './switched-backend.ts'
import { MemoryDirectories } from '#support/member/snapshot.ts'

const AT = { index: index(20), term: term(2) }

t.test('an interrupted installation leaves the old state in use', async (t) => {
  const steps: string[] = []
  const note = (step: string) => async (): Promise<void> => void steps.push(step)
  const next = new MemoryBackend()
  next.close = note('backend closed')
  const old = new MemoryBackend()
  let begin = (): void => undefined
  const loading = new Promise<void>((resolve) => (begin = resolve))
  let end = (_: LoadedState): void => undefined
  const loaded = new Promise<LoadedState>((resolve) => (end = resolve))
  const installation = new SnapshotInstallation()
  const installer = new PeerSnapshotInstaller({
    directories: new MemoryDirectories(() => next),
    logger: silentLogger,
    installation,
    take: async (point) => {
      steps.push(`took ${point.index}`)
      for (const stage of ['receiving', 'waiting-for-log', 'switching'] as const) installation.enter(stage)
      return { directory: 'store.next', backend: next, rebuilder: new IndexRebuilder(next, { logger: silentLogger }) }
    },
    store: { directory: 'store', backend: old },
    switched: new SwitchedBackend(old),
    reopen: () => t.fail('reopened'),
    load: () => {
      begin()
      return loaded
    },
    state: { machine: { applied: { index: index(5), term: term(1) }, adopt: () => t.fail('adopted') } } as never,
    committer: {
      pause: note('paused'),
      resume: (point) => void steps.push(point === undefined ? 'resumed as before' : 'resumed elsewhere'),
    },
    onInstalled: () => t.fail('installed'),
  })
  const refused = rejects(t, installer.install(AT), { message: 'the member is closing' })
  await loading
  await installer.close()
  end({ store: { close: note('store closed') } } as never)
  await refused
  t.same(steps, ['took 20', 'paused', 'resumed as before', 'store closed', 'backend closed'])
  t.equal(installation.stage, 'idle')
  t.equal(await installer.freeSlot(), 'store.next')
})
