import t from 'tap'
import { HandClock } from '#support/env.ts'
import { MemoryDisk } from './memory-disk.ts'
import { MemoryStores } from './memory-stores.ts'

const key = Buffer.from('key')

for (const drop of ['remove', 'setAside'] as const) {
  t.test(`${drop} empties one slot, and leaves the other`, async (t) => {
    const stores = new MemoryStores(new MemoryDisk(new HandClock()))
    for (const slot of ['store.next', 'store'] as const) {
      await (await stores.open(slot)).write([{ bucket: 'meta', key, value: Buffer.from(slot) }])
      await stores.sync()
    }
    t.same(await stores.list(), ['store', 'store.next'])
    await stores[drop]('store')
    t.same(await stores.list(), ['store.next'])
    t.equal((await stores.open('store')).get('meta', key), undefined)
    t.equal(Buffer.from((await stores.open('store.next')).get('meta', key)!).toString(), 'store.next')
  })
}
