// After the same random history, a compaction and a defragmentation, at least as many keys fit into the quota as in
// etcd, and no file of the store holds a deleted value. SEEDS sets the number of histories.
//
// Needs: etcd 3.7
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.ts'
import type { Server } from '../../support/server.ts'
import { Workbench } from '../../support/workbench.ts'

const QUOTA_BYTES = 2 * 1024 * 1024
const TXN_OPS = 50
const LEASES = 5
const MARK_BYTES = 12

const base64 = (bytes: Buffer | string): string => Buffer.from(bytes).toString('base64')

/** Returns undefined when the quota is full. */
async function call(server: Server, path: string, body: object): Promise<{ header: { revision: string } } | undefined> {
  const response = await fetch(`${server.url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })
  const text = await response.text()
  if (response.ok) return JSON.parse(text) as { header: { revision: string } }
  if (text.includes('database space exceeded')) return undefined
  throw new Error(`${path}: ${text}`)
}

/** Returns the number of further keys that fit, and the marks of the values that are gone. */
async function run(server: Server, seed: number): Promise<{ fitted: number; gone: Buffer[] }> {
  const random = seededRandom(seed)
  const [valueBytesMax, deletePercent] = [random.pick([100, 800, 3000]), random.pick([10, 25, 40])]
  const valueOf = (): Buffer => Buffer.concat([random.bytes(MARK_BYTES), Buffer.alloc(random.below(valueBytesMax))])
  const count = Math.floor(QUOTA_BYTES / 2 / (valueBytesMax / 2 + 200))
  const live = new Map<string, { mark: Buffer; lease: number }>()
  const marks: Buffer[] = []
  for (let ID = 1; ID <= LEASES; ID++) await call(server, 'lease/grant', { ID, TTL: 3600 })
  for (let done = 0; done < count; done += TXN_OPS) {
    const names = new Set(Array.from({ length: TXN_OPS }, () => base64(`/old/${random.below(count)}`)))
    const success = [...names].map((key) => {
      live.delete(key)
      if (random.chance(deletePercent)) return { request_delete_range: { key } }
      const [value, lease] = [valueOf(), random.below(LEASES + 1)]
      marks.push(value.subarray(0, MARK_BYTES))
      live.set(key, { mark: marks.at(-1)!, lease })
      return { request_put: { key, value: base64(value), lease } }
    })
    if ((await call(server, 'kv/txn', { success })) === undefined) throw new Error('the history fills the quota')
  }
  const { revision } = (await call(server, 'lease/revoke', { ID: 1 }))!.header
  await call(server, 'kv/compaction', { revision, physical: true })
  await call(server, 'maintenance/defragment', {})
  const kept = new Set([...live.values()].flatMap(({ mark, lease }) => (lease === 1 ? [] : [mark])))
  const store = join(server.options.dataDir, 'member/store')
  const files = Buffer.concat(
    server.kind === 'quorate' ? readdirSync(store).map((name) => readFileSync(join(store, name))) : [],
  )
  const gone = marks.filter((mark) => !kept.has(mark) && files.includes(mark))
  for (let fitted = 0; ; fitted += TXN_OPS) {
    const put = (_: unknown, i: number) => ({
      request_put: { key: base64(`/new/${fitted + i}`), value: base64(valueOf()) },
    })
    if ((await call(server, 'kv/txn', { success: Array.from({ length: TXN_OPS }, put) })) === undefined)
      return { fitted, gone }
  }
}

t.test('as many keys fit into the quota as in etcd', async (t) => {
  for (const seed of seedsToRun(1)) {
    const workbench = new Workbench(t)
    // etcd sees the size of its file only after a commit, and takes writes beyond the quota until then.
    const flags = [`--quota-backend-bytes=${QUOTA_BYTES}`, '--backend-batch-limit=1']
    const { reference, subject } = await workbench.startBoth({ version: '3.7', flags })
    const [theirs, ours] = await Promise.all([run(reference, seed), run(subject, seed)])
    t.ok(ours.fitted >= theirs.fitted, `seed ${seed}: ${ours.fitted} keys, in etcd ${theirs.fitted}`)
    t.equal(ours.gone.length, 0, 'deleted values in the files of the store')
    await workbench.close()
  }
})
