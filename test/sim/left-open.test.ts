// A member closes all that it has opened, and the simulator notices when it does not (server/left-open.ts).
//
// Runs: computing
import assert from 'node:assert/strict'
import { Store } from '#src/core/mvcc/store.ts'
import { MemberWiring } from '#src/server/wiring/member.ts'
import { DiskStore } from '#src/storage/values/disk-store.ts'
import { Wal } from '#src/storage/wal/wal.ts'
import type { Machine } from './server/machine.ts'
import { patch } from './server/patch.ts'
import { type Script, play } from './server/stage.ts'

const ENDS: Readonly<Record<string, Script>> = {
  'a stop': async (stage) => {
    const [machine] = (await stage.bootstrapOnce(1)) as [Machine]
    await stage.put(machine, 'a')
    await machine.stop()
  },
  'a start that fails after the data is open': async (stage) => {
    const machine = stage.newMachine()
    const restore = patch(MemberWiring, 'create', () => () => {
      restore()
      return Promise.reject(new Error('no luck'))
    })
    machine.startOnce(stage.flags('new'))
    assert.match(await stage.exit(machine), /no luck/)
  },
}

const FORGOTTEN: Readonly<Record<string, readonly [{ close(): Promise<void> }, RegExp]>> = {
  store: [Store.prototype, /^leak: m1 has closed, and left open: store$/],
  log: [Wal.prototype, /^leak: .*\bfile \S+\.(wal|tmp)/],
  backend: [DiskStore.prototype, /^leak: .*\bcatalogue /],
}

const results: [name: string, failures: string, expected: RegExp][] = []
for (const [end, script] of Object.entries(ENDS)) {
  results.push([`${end} leaves nothing open`, (await play(script)).join(), /^$/])
  for (const [name, [owner, expected]] of Object.entries(FORGOTTEN)) {
    const restore = patch(owner, 'close', () => async () => undefined)
    results.push([`${end} that forgets the ${name} is found`, (await play(script).finally(restore)).join(), expected])
  }
}
const { default: t } = await import('tap')
for (const [name, failures, expected] of results) t.ok(expected.test(failures), `${name}: ${failures}`)
